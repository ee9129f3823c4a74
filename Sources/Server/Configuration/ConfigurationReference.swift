// Generates Docs/Run/Configuration.md from `Setting.all`, the only source of names, defaults and help texts. A test
// compares the file with this page; after a change run `Server config reference > Docs/Run/Configuration.md`.
import FaultyIO

package enum ConfigurationReference {
    /// The whole page in Markdown, without the last line's end.
    package static var page: String {
        """
        <!-- Made by `Server config reference`; change Sources/Server/Configuration/ instead. -->
        # Configuration

        A node's settings come from flags, from the environment and from a file (`--config FILE`, or `STRATA_CONFIG`).
        Flags go before the environment, which goes before the file. Each source is checked whole before anything is
        started or created, also where another one goes before it.

        - `Server config show` takes the same flags, environment and file as the node and prints each value and where it
          comes from.
        - `Server config check FILE` says whether a node would take the file. It also checks the certificates, the
          listeners' addresses, the data folder, and the audit and trace files, so run it on the node's machine as the
          node's user. A port may be in use.
        - A node reads its file again on `SIGHUP`. Settings marked *reload* change at once; for the others the log says
          that they wait for a restart. A file that is wrong by then changes nothing, and the log says why.

        | key in the file | environment | flag | default | what it is |
        |---|---|---|---|---|

        """ + Setting.all.map(row).joined(separator: "\n") + rules
    }

    private static func row(_ setting: Setting) -> String {
        let words = [setting.help, bounds(of: setting.kind), setting.isReloadable ? "*reload*" : nil]
        return "| `\(setting.key)` | `\(setting.variable)` | `\(setting.flag)` | \(escaped(setting.standard)) | "
            + escaped(words.compactMap(\.self).joined(separator: " ")) + " |"
    }

    /// Describes the allowed values where the help text doesn't.
    private static func bounds(of kind: Setting.Kind) -> String? {
        switch kind {
        case .name: "1 to 64 letters, digits, `.`, `_` or `-`."
        case .number(let range, _):
            range.upperBound == UInt64(Int64.max)
                ? "From \(range.lowerBound)." : "\(range.lowerBound) to \(range.upperBound)."
        case .faults: "Kinds: \(DiskFault.Kind.allCases.map(\.rawValue).joined(separator: ", ")); some take `=number`."
        case .text, .address, .peers, .advertised, .flag, .word, .version: nil
        }
    }

    /// Angle brackets would be HTML.
    private static func escaped(_ text: String) -> String {
        text.replacing("<", with: "&lt;").replacing(">", with: "&gt;")
    }

    private static let rules = """


        ## Values

        Flags, variables and the file take the same values. Blanks around a value are ignored, and so is the letter case
        of units and choices. `Server config show` prints numbers in the unit of the table above.

        | kind | examples | note |
        |---|---|---|
        | time | `300ms`, `1s`, `1.5s`, `1m` | A bare number counts milliseconds. |
        | bytes | `4096`, `512k`, `1GB`, `64 MiB` | `k` and `kB` are 1000, `Ki` and `KiB` 1024; likewise M, G, T. |
        | count | `500`, `10k`, `1.5M`, `1_000` | A rate of requests or bytes may end with `/s`. |
        | truth value | `true`, `yes`, `on`, `1`; `false`, `no`, `off`, `0` | Also for choices that have on or off. |
        | choice | `INFO`, `warn`, `io_uring` | |
        | address | `8080`, `:8080`, `host:8080`, `http://host:8080` | `https://` needs the TLS files. |
        | path | `/var/lib/strata`, `~/strata` | `~` is the home folder, unless the path exists as written. |

        `1,5` and `1.000` are refused, because the mark may stand for a fraction or for thousands.

        ## The file

        A file whose name ends with `.yaml` or `.yml` is YAML, any other is JSON. It may be UTF-8 or UTF-16, with or
        without a byte order mark. Write a key with its dots (`strata.log.level: info`), or nest it:

        ```yaml
        strata:
          id: node1
          address: "0.0.0.0:9092"
          advertise: node1.example:9092
          peers: ["node1.example:9092", "node2.example:9092", "node3.example:9092"]
          tls:
            certificate: /etc/strata/node1.pem
            key: /etc/strata/node1.key
            authority: /etc/strata/ca.pem
          log:
            level: info
            format: json
        ```

        ```json
        {"strata": {"id": "node1", "address": ":7001", "http": ":8001", "peers": [":7002", ":7003"],
                    "peer": {"port": 7004}, "log": {"level": "info"}}}
        ```

        - A list is a list of texts, or one text with commas. A number means what its digits mean as a flag: `id: 1`,
          `http: 8080`. YAML is indented with spaces, not tabs.
        - Refused, with the line, the key, what was found and what is expected: a value of another type or out of its
          range, `null`, an unknown key (with the nearest known one), a key beside `strata` or outside of it, a key that
          stands twice, an empty file, one over 1 MiB. With its aliases expanded, a file has at most 10,000 values and
          4 MiB of text.
        - Refused likewise: a variable that begins with `STRATA_` and is no setting. Left alone are those that
          Kubernetes makes for services called `strata` or `strata-…` (`STRATA_SERVICE_HOST`, `STRATA_PORT=tcp://…`,
          `STRATA_PORT_9092_TCP_ADDR`, …), and those of client commands: `STRATA_ENDPOINT`, `STRATA_TLS`,
          `STRATA_CA_FILE`, `STRATA_CERT_FILE`, `STRATA_KEY_FILE`, `STRATA_USER`, `STRATA_PASSWORD_FILE` and
          `STRATA_TOKEN_FILE`. So are those of the build: `STRATA_COMMIT`, `STRATA_BENCHMARKS` and `STRATA_DOCS`.
        - A refused node says one sentence on standard error and ends with status 1, or 64 where a flag is wrong in
          form. It has made no folder, opened no port and spoken to nobody.

        ## Addresses

        `address`, `http`, `resp` and `peer.port` say where a node listens, `advertise` where others reach it. The two
        differ when it listens on every address of its machine (`0.0.0.0`, `[::]`) or behind a translated port.

        - A node listens beyond loopback only when it requires TLS and credentials, or with `--insecure-listen`.
        - `--advertise node1.example:9092` tells that address of gRPC, and the same host with their own ports for the
          other listeners. `--advertise node1.example` keeps all ports. `--advertise
          node1.example:9092,peers=10.0.0.1:7004` names one listener apart; the names are `grpc`, `http`, `resp` and
          `peers` (framed TCP between nodes).
        - A member of a cluster that listens on every address and has no `--advertise` takes the entry of `--peers` that
          leads to its own machine, or else the address of the interface that leads to the peers. The log says which.
        - A node that is alone and listens on every address tells none; its clients stay with the one by which they
          came.
        - One list of `--peers` may serve all nodes: each leaves itself out, which it recognises by its address, its
          advertised address or its `--id`.
        - Names are looked up at each new connection, at most twice a second, so a peer may come back at another
          address. While a lookup is slow or fails, the node dials the last address that the name had.

        ## History

        `history` is a setting of the cluster, and the node that leads the key-value group makes the cluster follow its
        value. So give all nodes the same one. A node without it leaves history as it is. `on` needs the `lsm` engine,
        and takes effect once all members support feature level 6. `off` forgets the old revisions.

        ## Memory and threads

        The default of `memory`, and so of `store.memory`, and that of `threads` follow the process's control group
        (version 1 or 2) and the groups above it: a container's limits, or `MemoryMax` and `CPUQuota` of a systemd unit.
        A request in Kubernetes is no limit, so set `memory` and `threads` in a pod that has only requests, and for
        nodes that share a machine. The log's `starting` line and `Server doctor` show the values.
        [Size a node](Operations.md#size-a-node) says how much memory to give. `store.memory` bounds the `lsm` engine
        only: `hashlog` keeps an index of all keys in memory.
        """
}
