package serve

// Usage is the help of the server. The caller prints it.
const Usage = `
Usage: weir [serve] [options]
       weir COMMAND [options]   (weir help lists the commands and the manual)

Server options:
    -a, --addr, --net <host>         Bind to host address (without it or a login, only this machine is served)
    -p, --port <port>                Use port for clients, -1 for any free one (default: 4222)
    -n, --name
        --server_name <server_name>  Server name (default: the server's id)
    -P, --pid <file>                 File to store PID
    -m, --http_port <port>           Use port for http monitoring (default: off)
    -ms,--https_port <port>          Use port for https monitoring, with the certificate for clients
    -c, --config <file>              Configuration file
    -t                               Test the configuration and exit; with --adopt, also rehearse the conversion
        --test_reload <file>         With -t, test whether a reload could change to this file (exit code 3 if not)
    -sl,--signal <signal>[=<pid>]    Send signal to a weir process (ldm, stop, quit, term, reopen, reload)
                                     <pid> is a process id (e.g. 1) or the path of a PID file
                                     (default on Linux: the only server that runs this executable)
        --client_advertise <string>  Client URL to advertise
        --ports_file_dir <dir>       Create a ports file in the directory (<executable>_<pid>.ports)
        --hold_version <n>           Pin the server to this cluster version, so that an upgrade can be rolled back

Logging options:
    -l, --log <file>                 File to redirect log output (default: standard error)
        --log_format <format>        Format of the log: text or json (default: text)
    -s, --syslog                     Log to the local syslog daemon
    -r, --remote_syslog <url>        Log to a syslog daemon at udp://host:port, tcp://host:port or unix:///path
    -T, --logtime                    Timestamp log entries (default: true)
        --logtime_utc                Timestamps in UTC instead of local timezone (default: false)
    -D, --debug                      Enable debugging output
    -V, --trace                      Trace the raw protocol
    -VV                              Verbose trace (traces system account as well)
    -DV                              Debug and trace
    -DVV                             Debug and verbose trace (traces system account as well)
        --log_size_limit <limit>     Log file size in bytes at which it is rotated (default: never)
        --max_traced_msg_len <len>   Maximum printable length for traced messages (default: unlimited)

JetStream options:
    -js, --jetstream                 Enable JetStream
    -sd, --store_dir <dir>           Set the storage directory (default: ~/.weir); data is kept in <dir>/jetstream
        --adopt                      Convert the streams of a stopped nats-server in that directory; its files are kept
        --adopt_damaged              Like --adopt, but leave out the parts of those streams that cannot be read

Authorization options (visible in the list of processes; a configuration file is not):
        --user <user>                User required for connections
        --pass <password>            Password required for connections
        --auth <token>               Authorization token required for connections

TLS options:
        --tls                        Enable TLS without verifying client certificates
        --tlscert <file>             Certificate of the server
        --tlskey <file>              Private key of the certificate
        --tlsverify                  Enable TLS, verify the certificates of clients (=optional admits those without)
        --tlscacert <file>           CA certificates for verifying clients

Cluster options:
        --cluster,
        --cluster_listen <url>       Where other servers connect: nats://[user:password@]host:port (default: off)
        --routes <urls>              Servers to connect to, separated by commas; the rest are discovered
        --cluster_name <name>        Name of the cluster
        --cluster_advertise <addr>   Address to advertise to other servers (default: the one that it listens on)
        --no_advertise               Do not tell other servers where clients connect
        --connect_retries <n>        Connection attempts for discovered servers (default: unlimited)

Profiling options:
        --profile <port>             Serve profiles on the port, below /debug/pprof/
        --profile <mode>             Write a profile until the server ends: cpu, mem, allocs, block, mutex, goroutine, trace
        --profile_dir <dir>          Directory for the profile (default: the current one)

Common options:
    -h, --help                       Show this message
    -v, --version                    Show version

Flags take one dash or two, and the form -x value or -x=value. They override the configuration file.
`
