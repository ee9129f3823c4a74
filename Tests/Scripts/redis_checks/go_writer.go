// Runs go-redis's failover client with the settings of Docs/Use/RESP.md.
//
//	go_writer ADDRESS,ADDRESS,... [AUTHORITY USER PASSWORD]
//
// Each line of input is a command, and gets one line of output: "+" and the quoted reply, or "-" and the quoted error.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	options := &redis.FailoverOptions{
		MasterName:    "strata",
		SentinelAddrs: strings.Split(os.Args[1], ","),
		MaxRetries:    -1,
		DialTimeout:   800 * time.Millisecond,
		ReadTimeout:   300 * time.Millisecond,
	}
	if len(os.Args) > 2 {
		authority, err := os.ReadFile(os.Args[2])
		if err != nil {
			log.Fatal(err)
		}
		options.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		options.TLSConfig.RootCAs.AppendCertsFromPEM(authority)
		options.Username, options.Password = os.Args[3], os.Args[4]
		options.SentinelUsername, options.SentinelPassword = os.Args[3], os.Args[4]
	}
	client := redis.NewFailoverClient(options)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var words []any
		for _, word := range strings.Fields(lines.Text()) {
			words = append(words, word)
		}
		if reply, err := client.Do(context.Background(), words...).Result(); err != nil {
			fmt.Printf("-%q\n", err.Error())
		} else {
			fmt.Printf("+%q\n", fmt.Sprint(reply))
		}
	}
}
