// Generates Docs/Run/Configuration.md from `Setting.all`, the only source of names, defaults and help texts. A test
// compares the file with this page; after a change run `Server config reference > Docs/Run/Configuration.md`.
import FaultyIO

package enum ConfigurationReference {
    /// The whole page in Markdown, without the last line's end.
    package static var page: String {
        """
        <!-- Made by `Server config reference`; change Sources/Server/Configuration/ instead. -->
        # Configuration

        A node reads its settings from flags, from environment variables and from a file (`--config FILE`, or
        `STRATA_CONFIG`). A flag overrides a variable, and a variable overrides the file.

        - `Server config show` prints each setting's value and its source. Give it the same flags, environment and file
          as the node.
        - `Server config check FILE` says whether a node would accept the file. It also checks the certificates, the
          listeners' addresses, the data folder, and the audit and trace files. So run it on the node's machine, as the
          node's user. It accepts a port that is in use, so the node may keep running.
        - `SIGHUP` makes a node read its file again. Settings marked *reload* change at once, and the log names the
          changed settings that need a restart. If the file is invalid, nothing changes and the log says why.

        | key in the file | environment | flag | default | meaning |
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
        case .number(let range, _) where range.upperBound == UInt64(Int64.max):
            range.lowerBound == 0 ? nil : "At least \(range.lowerBound)."
        case .number(let range, _): "Range: \(range.lowerBound) to \(range.upperBound)."
        case .faults: "Kinds: \(DiskFault.Kind.allCases.map(\.rawValue).joined(separator: ", ")); some take `=number`."
        case .text, .address, .peers, .advertised, .hostNames, .flag, .word, .version: nil
        }
    }

    /// Angle brackets would be HTML.
    private static func escaped(_ text: String) -> String {
        text.replacing("<", with: "&lt;").replacing(">", with: "&gt;")
    }

    private static let rules = """


        ## Values

        Flags, variables and the file accept the same values. Spaces around a value are ignored. Units and choices are
        case-insensitive. `Server config show` prints numbers in the units of the table above.

        | kind | examples | note |
        |---|---|---|
        | time | `300ms`, `1s`, `1.5s`, `1m` | A bare number counts milliseconds. |
        | bytes | `4096`, `512k`, `1GB`, `64 MiB` | `k` and `kB` are 1000, `Ki` and `KiB` 1024; likewise M, G, T. |
        | count | `500`, `10k`, `1.5M`, `1_000` | A rate of requests or bytes may end with `/s`. |
        | Boolean | `true`, `yes`, `on`, `1`; `false`, `no`, `off`, `0` | These also work for `on` and `off` choices. |
        | choice | `INFO`, `warn`, `io_uring` | |
        | address | `8080`, `:8080`, `host:8080`, `http://host:8080` | `https://` needs the TLS files. |
        | path | `/var/lib/strata`, `~/strata` | `~` is the home folder, unless the path exists as written. |

        `1,5` and `1.000` are refused, because the comma or dot could be a decimal or a thousands separator.

        ## The file

        The file is YAML or JSON, whatever its name. It may be UTF-8, or UTF-16 with a byte order mark.
        Write a key with dots (`strata.log.level: info`), or nest it:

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

        Write a list as an array of strings, or as one string with commas. A number needs no quotes: `id: 1` and
        `http: 8080` mean the same as `--id 1` and `--http 8080`. Indent YAML with spaces, not tabs.

        ## Invalid settings

        A node checks all settings, even overridden ones, before it creates a folder, opens a port or contacts a peer.
        If one is invalid, it prints the reason on standard error and exits with status 1, or 64 for a malformed flag.
        For an error in the file, the message has the line, the key, the value and what is expected. A node refuses:

        - a value that has the wrong type, is out of range, or is `null`;
        - an unknown key (it suggests a similar one), a repeated key, or a key outside `strata`;
        - an empty file, a file over 1 MiB, or one whose YAML aliases expand to over 10,000 values or 4 MiB of text;
        - a variable that begins with `STRATA_` and is not a setting.

        It ignores these variables:

        - those that Kubernetes sets for a service named `strata` or `strata-…`, such as `STRATA_SERVICE_HOST`,
          `STRATA_PORT=tcp://…` and `STRATA_PORT_9092_TCP_ADDR`;
        - those of client commands: `STRATA_ENDPOINT`, `STRATA_TLS`, `STRATA_CA_FILE`, `STRATA_CERT_FILE`,
          `STRATA_KEY_FILE`, `STRATA_USER`, `STRATA_PASSWORD_FILE` and `STRATA_TOKEN_FILE`;
        - those of the build: `STRATA_COMMIT`, `STRATA_BENCHMARKS` and `STRATA_DOCS`.

        ## Addresses

        `address`, `http`, `resp` and `peer.port` say where a node listens. Beyond loopback it needs
        [TLS and credentials](Security.md), or `--insecure-listen`. `advertise` says where clients and peers connect.
        The two differ if the node listens on all interfaces (`0.0.0.0`, `[::]`), or runs behind a translated port.

        | `--advertise` | the node advertises |
        |---|---|
        | `node1.example` | this host for all listeners, each with its own port |
        | `node1.example:9092` | this address for gRPC, and this host for the other listeners |
        | `node1.example:9092,peers=10.0.0.1:7004` | the same, but another address for the listener `peers` |

        The listeners' names are `grpc`, `http`, `resp` and `peers` (the `tcp` transport between nodes).

        Unless a node requires TLS, HTTP and etcd's gateway answer only under the node's own names. That keeps web pages
        from reaching it by DNS rebinding. These are the hosts of `address`, `http` and `advertise`, IP addresses, names
        without a dot, and `*.localhost`. Add others, such as a load balancer's, to `host.names`.

        If a node listens on all interfaces and has no `--advertise`:

        - A member of a cluster advertises the entry of `--peers` that resolves to its own machine. Without such an
          entry, it advertises the address of the interface that routes to the peers. The log shows the choice.
        - A single node advertises no address. Its clients keep using the address that they connected to.

        All nodes can have the same `--peers`. Each skips its own entry, which it recognises by its address, its
        advertised address or its `--id`.

        A node resolves a peer's name for each new connection, at most twice a second. So a peer may come back with
        another IP address. While a lookup is slow or fails, the node uses the name's last known address.

        ## The data folder

        Without `data`, a new node makes the folder `data`, or `data/<id>` if it has an `id`. A node that already lives
        in `data` stays there when you give it its name. The node refuses to start, and says what to give, if:

        - the folder belongs to a node of another name (a new member with `peers` takes `data/<id>` instead);
        - the folder holds no node, but one of its subfolders does;
        - both `data` and `data/<id>` hold a node of that name;
        - `engine` differs from the engine that has stored the keys.

        ## History

        [History](../Use/Keys.md#history) is on or off for the whole cluster. The leader of the key-value group applies
        its own `history` setting, so give all nodes the same value. A leader without the setting changes nothing. `on`
        needs the `lsm` engine. `off` discards the old revisions.

        ## Memory and threads

        The defaults of `memory`, `store.memory` and `threads` follow the limits of the process's control group (version
        1 or 2) and its parents. Those are a container's limits, or `MemoryMax` and `CPUQuota` of a systemd unit. Set
        `memory` and `threads` yourself if nodes share a machine, or if a Kubernetes pod has resource requests but no
        limits. The log's `starting` line and `Server doctor` show the values.

        `store.memory` limits only the `lsm` engine. [Size a node](Operations.md#size-a-node) says how much memory to
        give with either engine.
        """
}
