// deno-fmt-ignore-file
// The settings as types. Do not edit: `make settings` writes this file from src/config/sections/.

/** Tables whose names you choose, such as `[listeners.NAME]`. */
type Named<Table> = { readonly [name: string]: Table | undefined }

/** The tables and keys of the settings file. docs/reference/library.md lists the defaults that differ in the library. */
export interface BrokerSettings {
  readonly node?: {
    /** The name of this node, name@host. Each node of a cluster needs a different name. */
    readonly name?: string | undefined
    /** The directory of all stored data. The packages set it to /var/lib/emqttd. The broker creates the directory if it is missing, readable only for its own user. If it is full or not writable, the broker does not start, and exits with code 74. */
    readonly data_dir?: string | undefined
    /** The time that the broker has for stopping. After SIGTERM or SIGINT the broker disconnects its clients (MQTT 5: DISCONNECT 0x8B Server shutting down) and writes its state to disk. After this time the process ends anyway. "0s" to "10m". It must be shorter than the time limit of your service manager (systemd: TimeoutStopSec, 90 s; Docker: 10 s). */
    readonly shutdown_timeout?: string | 0 | undefined
    /** Time between SIGTERM and the end of the listeners. During this time /readyz already fails, but clients can still connect. So a load balancer can notice that this node stops. "0s" to "10m"; it comes before shutdown_timeout. */
    readonly shutdown_delay?: string | 0 | undefined
    /** If the event loop hangs for this time, the broker logs which actor was running and kills itself, so that its service manager starts it again. "1s" to "1h", or "never" for use with a debugger. Under systemd the time is at most half of WatchdogSec. */
    readonly watchdog?: string | 0 | undefined
    /** The share of memory above which the broker takes no new clients. It is a share of the memory that this process may use: the container's limit, or the machine's memory. Above it new clients get CONNACK 0x89 Server busy (3.x: 3). Connected clients stay, and clients may resume their sessions. 0 to 1; 0 = off. Lower it if other programs need memory on the same machine. On Linux, mapped files such as the executable do not count. With workers it applies to the sum of their memory. */
    readonly memory_high_watermark?: number | undefined
    /** The number of processes that serve clients on the same ports, 1 to 256. One process uses one core, so raise this if that core is busy and the machine has more. The workers form a cluster. They communicate over sockets in node.data_dir. If the cluster also has other machines, they use the port of cluster.listen and the ports above it. The first worker stores its data in node.data_dir, and the others in its folders worker-2, worker-3 and so on. A worker that ends is started again. Each listener needs a fixed port, not 0. */
    readonly workers?: number | undefined
    /** The number of a worker process. The broker sets it; do not change it. */
    readonly worker?: number | undefined
  } | undefined
  readonly admin?: {
    /** The socket file through which emqttd ctl reaches the broker. A relative path starts in data_dir. Only root and the user of the broker can open it. A second broker with the same data_dir does not start (exit 74), because this file is in use. "" = none: then there is no ctl, and nothing prevents a second broker. On Windows the file names a pipe. */
    readonly socket?: string | undefined
    /** Settings that the dashboard, the API and the command line keep in the store. This file, the environment and flags always take precedence. "off": the node neither applies them nor takes changes. "ignore": it does not apply them, but takes changes, so that you can repair them. */
    readonly stored_settings?: "on" | "off" | "ignore" | undefined
  } | undefined
  readonly http?: {
    /** Whether the broker serves the dashboard, the HTTP API, metrics and health checks. docs/reference/http.md describes the server. If port 18083 is in use and the settings have no table [http], the broker logs a warning and starts without the server. */
    readonly enabled?: boolean | undefined
    /** The address of the dashboard and the HTTP API. With "127.0.0.1" only this machine reaches them, and with "0.0.0.0" other machines do too. Every request needs a key or a password, except health checks and, from this machine, metrics. "unix:/run/emqttd-http.sock" is a Unix socket. */
    readonly address?: string | undefined
    /** The port of the HTTP API and the dashboard, 0 to 65,535; 0 = the system chooses. */
    readonly port?: number | undefined
    /** A prefix of all paths, for a proxy that passes it on, as in "/emqttd". "" = none. */
    readonly path?: string | undefined
    /** Networks whose clients may connect; empty = all. */
    readonly allow?: ReadonlyArray<string> | undefined
    /** Networks whose clients are disconnected at once. Takes precedence over `allow`. */
    readonly deny?: ReadonlyArray<string> | undefined
    /** Whether each connection begins with a PROXY header, version 1 or 2. */
    readonly proxy_protocol?: boolean | undefined
    /** Whether only a proxy reaches this port, and writes the address of its client at the end of X-Forwarded-For. The broker uses it for bans, metrics and the limit of wrong passwords. False: a client of a proxy on this machine has the address 0.0.0.0, so it does not count as local. */
    readonly trust_forwarded_for?: boolean | undefined
    /** The header in which a proxy names the person who has logged in there, such as "Remote-User". The proxy has to replace this header in every request. "" = no login by a proxy. docs/reference/proxy-login.md has examples. */
    readonly login_header?: string | undefined
    /** The header with the groups of that person, separated by commas, such as "Remote-Groups". The proxy has to replace or remove it in every request. */
    readonly login_groups_header?: string | undefined
    /** The addresses from which these headers count. Each program at such an address can name any person. A Unix socket has the address 127.0.0.1. */
    readonly login_proxies?: ReadonlyArray<string> | undefined
    /** The people who are administrators, such as ["ann", "group:ops"]. "*" = all whom the proxy names. */
    readonly login_administrators?: ReadonlyArray<string> | undefined
    /** A file with the names of further administrators, one a line. The broker reads it for each request, so another program can keep it up to date. While it is missing or unreadable, it names nobody. */
    readonly login_administrators_file?: string | undefined
    /** The people who are viewers, in the same form. A person in neither list gets no role. */
    readonly login_viewers?: ReadonlyArray<string> | undefined
    /** Whether everybody whom the proxy names may see all tenants. Once there has been a tenant, "*" in the lists above gives a role only with ["(operator)"] here. */
    readonly login_allowed_tenants?: ReadonlyArray<string> | undefined
    /** A PEM file with the certificate for HTTPS. The broker reads the file again when it changes. "" = plain HTTP, unless the certificate comes from ACME. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate for HTTPS. */
    readonly key?: string | undefined
    /** Whether the API uses HTTPS with the certificate from ACME. Until the first one is there, it refuses all clients. */
    readonly acme?: boolean | undefined
    /** The accepted TLS versions: "1.2" and "1.3". */
    readonly tls_versions?: ReadonlyArray<string> | undefined
    /** The ciphers of TLS 1.2, as a list for OpenSSL; "" = the runtime's default. */
    readonly ciphers?: string | undefined
    /** Origins of web pages that may use the API, such as "https://example.com". "*" = all. */
    readonly origins?: ReadonlyArray<string> | undefined
    /** Host names that browsers may use over plain HTTP, such as ["broker.lan"]. IP addresses, localhost, HTTPS and other programs need no entry. "*" = all names, which ends the protection against DNS rebinding. Use it only if no browser reaches the broker except through a proxy with its own login. */
    readonly hosts?: ReadonlyArray<string> | undefined
    /** A file with API keys, one a line, as key:secret or key:secret:role. The roles are administrator, viewer and publisher. A reload reads it again. `emqttd ctl keys` makes further keys. */
    readonly keys_file?: string | undefined
    /** MQTT users may publish and receive over HTTP as if they were clients of this listener: with its authenticators, access rules, mount point, allow and deny. They may not if it requires client certificates, or if this is "". Unless you set this, they also may not if neither tcp nor a listener with the same authenticators and mount point would take their password from their address. */
    readonly users_of?: string | undefined
    /** Whether programs for older brokers may publish: they use /mqtt/publish, /api/v2/mqtt/publish and /api/v4/mqtt/publish. */
    readonly legacy_publish?: boolean | undefined
    /** The HTTP clients that may read /metrics without a key: "loopback" (this machine), "all" or "none". */
    readonly open_metrics?: "loopback" | "all" | "none" | undefined
    /** Whether keys with the role viewer may read payloads: values of topics, retained messages, traces and refused results of message rules. */
    readonly viewer_payloads?: boolean | undefined
    /** Origins of pages that may show the dashboard in a frame, such as "https://example.com". "self" is the origin of the dashboard, which Home Assistant needs. Empty = no page may. */
    readonly frame_ancestors?: ReadonlyArray<string> | undefined
    /** Memory for the dashboard's topic tree and rates of clients, "64KiB" to "4GiB". The broker uses it only after the tree was opened. Above it new topics are left out, and the page says so. The topics of streams have a second limit of this size, and always use memory. */
    readonly topic_tree_memory?: string | number | undefined
    /** Connections of each HTTP listener, 1 to 100,000. Above it, the one that has waited longest for its client is closed. One key or user may take 90% of this limit, of max_requests and of max_body_memory (docs/reference/http.md). The limits below also apply to each listener. All HTTP listeners use at most an eighth of the files that the process may open (ulimit -n). */
    readonly max_connections?: number | undefined
    /** Requests that are served at the same time, 1 to 100,000. Others get status 503. */
    readonly max_requests?: number | undefined
    /** Size of the head of a request, "1KiB" to "1MiB". A larger one gets 431. */
    readonly max_header?: string | number | undefined
    /** Size of the body of a request, "1KiB" to "256MiB". A larger one gets 413. An uploaded file may always have 11 MiB. */
    readonly max_body?: string | number | undefined
    /** Size of the bodies of all requests together, "1MiB" to "16GiB". Above it a request gets 503. */
    readonly max_body_memory?: string | number | undefined
    /** Messages in one request to publish a list, 1 to 100,000. A longer list gets 400. */
    readonly max_publish_list?: number | undefined
    /** Messages that one API key may publish in a second, 0 to 10,000,000; 0 = no limit. Above it a request gets 429. MQTT users have the rates of [limits]. */
    readonly max_publish_rate?: number | undefined
    /** Event streams (GET /api/v1/messages) at the same time, 0 to 100,000. Others get status 503. The same limit applies to open dashboards. Other callers have a reserve of 10% if one takes all. */
    readonly max_streams?: number | undefined
    /** Messages that wait for the reader of one event stream, "16KiB" to "1GiB". If there are more, new messages are dropped, and the stream says how many. They also count for queue.max_memory. */
    readonly stream_buffer?: string | number | undefined
    /** A client has this time to send the head of a request, and may pause for as long within the body, "100ms" to "10m". Then it gets 408, as it does for a body that stays below 1 kB/s. */
    readonly request_timeout?: string | 0 | undefined
    /** A connection without requests is closed after this time, "1s" to "1h". After a large response it can take longer. */
    readonly idle_timeout?: string | 0 | undefined
  } | undefined
  /** A table [http_listeners.NAME] opens the API on another address. It has the keys of [http] from `enabled` to `ciphers`, with the same defaults. */
  readonly http_listeners?: Named<{
    /** Whether the broker serves the dashboard, the HTTP API, metrics and health checks. docs/reference/http.md describes the server. If port 18083 is in use and the settings have no table [http], the broker logs a warning and starts without the server. */
    readonly enabled?: boolean | undefined
    /** The address of the dashboard and the HTTP API. With "127.0.0.1" only this machine reaches them, and with "0.0.0.0" other machines do too. Every request needs a key or a password, except health checks and, from this machine, metrics. "unix:/run/emqttd-http.sock" is a Unix socket. */
    readonly address?: string | undefined
    /** The port of the HTTP API and the dashboard, 0 to 65,535; 0 = the system chooses. */
    readonly port?: number | undefined
    /** A prefix of all paths, for a proxy that passes it on, as in "/emqttd". "" = none. */
    readonly path?: string | undefined
    /** Networks whose clients may connect; empty = all. */
    readonly allow?: ReadonlyArray<string> | undefined
    /** Networks whose clients are disconnected at once. Takes precedence over `allow`. */
    readonly deny?: ReadonlyArray<string> | undefined
    /** Whether each connection begins with a PROXY header, version 1 or 2. */
    readonly proxy_protocol?: boolean | undefined
    /** Whether only a proxy reaches this port, and writes the address of its client at the end of X-Forwarded-For. The broker uses it for bans, metrics and the limit of wrong passwords. False: a client of a proxy on this machine has the address 0.0.0.0, so it does not count as local. */
    readonly trust_forwarded_for?: boolean | undefined
    /** The header in which a proxy names the person who has logged in there, such as "Remote-User". The proxy has to replace this header in every request. "" = no login by a proxy. docs/reference/proxy-login.md has examples. */
    readonly login_header?: string | undefined
    /** The header with the groups of that person, separated by commas, such as "Remote-Groups". The proxy has to replace or remove it in every request. */
    readonly login_groups_header?: string | undefined
    /** The addresses from which these headers count. Each program at such an address can name any person. A Unix socket has the address 127.0.0.1. */
    readonly login_proxies?: ReadonlyArray<string> | undefined
    /** The people who are administrators, such as ["ann", "group:ops"]. "*" = all whom the proxy names. */
    readonly login_administrators?: ReadonlyArray<string> | undefined
    /** A file with the names of further administrators, one a line. The broker reads it for each request, so another program can keep it up to date. While it is missing or unreadable, it names nobody. */
    readonly login_administrators_file?: string | undefined
    /** The people who are viewers, in the same form. A person in neither list gets no role. */
    readonly login_viewers?: ReadonlyArray<string> | undefined
    /** Whether everybody whom the proxy names may see all tenants. Once there has been a tenant, "*" in the lists above gives a role only with ["(operator)"] here. */
    readonly login_allowed_tenants?: ReadonlyArray<string> | undefined
    /** A PEM file with the certificate for HTTPS. The broker reads the file again when it changes. "" = plain HTTP, unless the certificate comes from ACME. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate for HTTPS. */
    readonly key?: string | undefined
    /** Whether the API uses HTTPS with the certificate from ACME. Until the first one is there, it refuses all clients. */
    readonly acme?: boolean | undefined
    /** The accepted TLS versions: "1.2" and "1.3". */
    readonly tls_versions?: ReadonlyArray<string> | undefined
    /** The ciphers of TLS 1.2, as a list for OpenSSL; "" = the runtime's default. */
    readonly ciphers?: string | undefined
  }> | undefined
  readonly log?: {
    /** How much the broker logs: "trace", "debug", "info", "warning" or "error". "debug" adds a line for every connection. */
    readonly level?: "trace" | "debug" | "info" | "warning" | "error" | undefined
    /** The format of the lines of the log: "auto", "pretty", "logfmt" or "json". "auto" is pretty on a terminal and logfmt otherwise. Use "json" for Loki, Vector or jq. The log always goes to stderr. */
    readonly format?: "auto" | "pretty" | "logfmt" | "json" | undefined
    /** The time from the first line about a repeated event to its first summary, "0s" to "1h". Each further summary takes twice as long, up to a day. "0s" logs every event, and then a client in a loop can fill the disk. */
    readonly repeat_interval?: string | 0 | undefined
  } | undefined
  /** The broker keeps the latest events of each client in memory: why it was refused or disconnected, what it subscribed to, what was denied or dropped. `emqttd ctl events ID` shows them. A restart forgets them. Beyond each of these limits the oldest events go first. */
  readonly history?: {
    /** Clients whose events are kept, and as many addresses that have sent no client id. 0 to 10,000,000. 0 keeps no events. */
    readonly clients?: number | undefined
    /** Events that are kept for one client, 1 to 1,000. */
    readonly events?: number | undefined
    /** Memory for all events, "64KiB" to "64GiB". */
    readonly max_memory?: string | number | undefined
  } | undefined
  /** Each table [listeners.<name>] opens one address. The listener `tcp` exists by default. The listener `ws` exists as long as neither this file nor the environment nor a flag mentions a listener. Tables with the name or type tls, ws or wss use the default port of that type. To close a listener, set enabled = false. Names have lower-case letters, digits, - and _. After SIGHUP the broker reads this file and the certificates again. It starts, stops and changes the listeners that differ. Other listeners and their clients are not affected. Clients of a removed listener get 0x98 Administrative action. */
  readonly listeners?: Named<{
    /** The protocol that clients use: "tcp" (MQTT over TCP), "tls" (over TLS), "ws" (over WebSocket) or "wss" (over WebSocket and TLS). Default: the name of the listener if it is one of these, otherwise "tcp". A protection that the type lacks, such as client_certificate with "tcp", is an error. */
    readonly type?: "tcp" | "tls" | "ws" | "wss" | undefined
    /** The address on which the broker accepts clients. "0.0.0.0" means all IPv4 interfaces, "::" all IPv6 and IPv4 interfaces, and "127.0.0.1" only this machine. With "0.0.0.0" the broker also listens on ::1 if the machine has IPv6, because "localhost" often means that address. "unix:/run/emqttd/mqtt.sock" is a Unix socket, whose clients count as local. The broker replaces a socket file that no process uses. */
    readonly address?: string | undefined
    /** The port to which clients connect, 0 to 65,535. The default follows the type of the listener: 1883 for tcp, 8883 for tls, 8083 for ws and 8084 for wss. With 0 the system chooses a port, and the log shows it. If the port is in use, or needs a privilege (below 1024), the broker exits with code 69. */
    readonly port?: number | undefined
    /** Permissions of a Unix socket's file, in octal. "0666" allows every user of the machine to connect. */
    readonly unix_mode?: string | undefined
    /** Connections at the same time, 1 to 10,000,000. A further client gets CONNACK 0x97 Quota exceeded (3.x: 3). Each connection needs an open file, so all listeners together stay below the system's limit (ulimit -n). At the start the log has a warning if that limit allows fewer than 4,096 clients. */
    readonly max_connections?: number | undefined
    /** New connections per second, 0 to 1,000,000; 0 = no limit. Above it: CONNACK 0x9F Connection rate exceeded (3.x: 3). Lower it if services behind the broker cannot handle all clients that reconnect at once. */
    readonly max_connection_rate?: number | undefined
    /** Connections that may arrive at once after a pause, 0 to 1,000,000. 0 = those of one second. */
    readonly max_connection_burst?: number | undefined
    /** Connections that the kernel holds until the broker accepts them, 1 to 65,535, but at most net.core.somaxconn. Further clients have to wait. */
    readonly backlog?: number | undefined
    /** The idle time after which the kernel probes a connection. It checks whether the client's host still responds. If there is no response for the same time again, the connection is closed. "10s" to "2h"; "0s" = never. This finds clients that have vanished and use a long MQTT keep alive or none. Raise it for devices that sleep longer and keep their connection. */
    readonly tcp_keep_alive?: string | 0 | undefined
    /** Whether this listener accepts clients. */
    readonly enabled?: boolean | undefined
    /** Time limit from the accepted socket to a complete CONNECT, "100ms" to "10m". After it the socket is closed. "0s" = connection.connect_timeout. */
    readonly connect_timeout?: string | 0 | undefined
    /** Networks whose clients may connect, such as ["10.0.0.0/8", "fd00::/8"]. Others are disconnected at once. Empty = all may connect. */
    readonly allow?: ReadonlyArray<string> | undefined
    /** Networks whose clients are disconnected at once. It takes precedence over allow. */
    readonly deny?: ReadonlyArray<string> | undefined
    /** A prefix for all topics of these clients. The broker adds it to the topics that they send and removes it from those that they receive. So several groups of clients can share a broker without seeing each other's messages. %c or ${clientid} is the client id, %u or ${username} the user name; a "/" must follow, as in "users/%u/". A client is rejected (CONNACK 0x85 or 0x86; 3.x: 2 or 4) if that name contains /, + or #, or would make the prefix begin with $, as the user $SYS would with "%u/". */
    readonly mountpoint?: string | undefined
    /** Whether the Response Topic of MQTT 5 gets the mount point too. Then a reply reaches the client that has asked, and no client can aim it at another mount point. Switch it off only if your services add the prefix themselves. */
    readonly mount_response_topic?: boolean | undefined
    /** The zone whose limits apply to these clients; see [zones]. */
    readonly zone?: string | undefined
    /** How these clients authenticate: a list as in authentication.links. ["password_file"] requires a password on this listener, whatever other listeners do. Empty = authentication.links. SCRAM is offered if the list has "users" or is empty. */
    readonly authentication?: ReadonlyArray<"client_id_file" | "password_file" | "dynamic_security" | "users" | "jwt" | "http" | "postgres" | "mysql" | "redis" | "ldap" | "certificate" | "anonymous"> | undefined
    /** Whether each connection begins with a PROXY header. true: a proxy in front of this listener sends a PROXY header, version 1 or 2, before all other bytes, also before TLS. The broker then uses the client address in that header. A connection with a missing or invalid header is closed. */
    readonly proxy_protocol?: boolean | undefined
    /** Time limit for the PROXY header, "100ms" to "10m". After it the connection is closed. */
    readonly proxy_protocol_timeout?: string | 0 | undefined
    /** A file with the broker's certificate, followed by its chain. A TLS listener without a certificate and a key uses the certificate of [acme]. The format is PEM, DER, PKCS #7, or PKCS #12 without a passphrase. The broker reads the certificate, key and CA files again whenever they change, and at a reload. If the new certificate and key are invalid, it keeps the old ones and logs why. If they are unreadable or invalid at the start, the broker exits with code 78. */
    readonly certificate?: string | undefined
    /** A file with the private key of the certificate. */
    readonly key?: string | undefined
    /** Other certificates for clients that request another server name (SNI): each as "name=certificate:key": ["*.example.org=/etc/emqttd/org.pem:/etc/emqttd/org.key"]. */
    readonly sni_certificates?: ReadonlyArray<string> | undefined
    /** A file with the CAs that sign client certificates. The broker checks the certificates of clients against it. A directory with the links of `openssl rehash` works too. If the file of the broker's own certificate has no chain, the broker sends the intermediate CAs that it finds here. */
    readonly ca?: string | undefined
    /** A file with revocation lists. The CA that issued a client's certificate needs one: if it is missing or expired, the broker rejects new clients of that CA. CAs above it and the broker's own CAs need none. The log and `emqttd check` warn before a list expires. When the lists are read again, connected clients with a revoked certificate are disconnected (MQTT 5: DISCONNECT 0x87 Not authorized), unless authentication.when_revoked = "keep". */
    readonly crl?: string | undefined
    /** Whether clients need a certificate: "off", "optional" (a client may have none, but an invalid one is rejected) or "required". */
    readonly client_certificate?: "off" | "optional" | "required" | undefined
    /** Which name in a client's certificate becomes its user name or client id. It replaces the name that the client sends in CONNECT. "user_name_cn" and "client_id_cn" take the common name, and "none" takes no name. "user_name_dn" and "client_id_dn" take the whole subject. "user_name_san" and "client_id_san" take a subject alternative name with its kind, such as "DNS:pump-7.example.com". */
    readonly certificate_as?: "none" | "user_name_cn" | "user_name_dn" | "user_name_san" | "client_id_cn" | "client_id_dn" | "client_id_san" | undefined
    /** Takes the client's tenant from the subject of its certificate: "o" (organization) or "ou" (organizational unit). A certificate with none or several of them is rejected. "none" = they are not used. */
    readonly certificate_tenant?: "none" | "o" | "ou" | undefined
    /** The tenants that the certificates of each CA may name, as in "acme=Acme CA". A CA is its common name or its SHA-256 fingerprint, and an entry without one holds for all. "*" = any tenant. A certificate without a tenant reaches all tenants with "(operator)", and none with "(none)". The broker's own CAs need no entry. */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The accepted TLS versions: "1.2" and "1.3". */
    readonly tls_versions?: ReadonlyArray<string> | undefined
    /** The ciphers of TLS 1.2, as a list for OpenSSL; "" = the runtime's default. */
    readonly ciphers?: string | undefined
    /** Data in one TLS record that the broker sends, 512 bytes to "16KiB". Lower it for devices with a small TLS buffer, such as "1KiB" for an ESP8266: the broker does not see a client's request for small records. Larger messages still arrive, in several records. With Deno the broker does not start if this is below 16KiB. */
    readonly max_record_size?: string | number | undefined
    /** Time limit for a TLS handshake, "100ms" to "10m". After it the connection is closed. A handshake that makes progress gets this time again, up to six times in all. */
    readonly handshake_timeout?: string | 0 | undefined
    /** TLS handshakes at the same time, or connections that wait for their PROXY header, 1 to 1,000,000. A further connection is closed, so that connected clients keep their service. */
    readonly max_handshakes?: number | undefined
    /** The path of the URL, as in ws://host:8083/mqtt, or a list of paths. MQTT.js asks for "/" if its URL has no path. A request for another path gets HTTP 404, and a request without WebSocket gets 426. Both responses explain what this port is. */
    readonly path?: string | ReadonlyArray<string> | undefined
    /** Whether clients must name MQTT as their subprotocol. true: clients must offer the subprotocol "mqtt" ("mqttv3.1.1" and "mqttv3.1" also count), as MQTT requires. Others get HTTP 400. false: a client may offer none, but one that offers only unknown ones still gets HTTP 400. */
    readonly ws_require_subprotocol?: boolean | undefined
    /** Only web pages of these origins may connect, such as ["https://example.com"]. Others get HTTP 403. "null" is the origin of local files. Empty = all pages may connect, with two exceptions, because any web page can make a browser connect. First, with a client certificate, only pages of the same origin may connect (https, same host and port). Second, on the broker's own machine only pages of http://localhost and similar origins may connect, as long as access.anonymous = "loopback" admits local clients without a user name. Clients other than browsers send no origin and are not affected. */
    readonly ws_allowed_origins?: ReadonlyArray<string> | undefined
    /** Size of one WebSocket message, in one frame or in fragments, "1KiB" to "1GiB". A larger one closes the connection with code 1009. Its content is MQTT packets, for which connection.max_packet_size applies. A high value needs no memory, because the broker does not collect frames. */
    readonly ws_max_frame_size?: string | number | undefined
    /** Size of the HTTP request that opens a WebSocket, cookies included, 512 bytes to "64KiB". A larger one gets HTTP 431. The request must be complete within connect_timeout. */
    readonly ws_max_header_size?: string | number | undefined
    /** The broker sends a WebSocket ping after this time without sending anything, "1s" to "1h"; "0s" = never. Proxies close silent connections, nginx after 60 s. */
    readonly ws_ping_interval?: string | 0 | undefined
    /** Whether a proxy tells the broker the address of each client. true: a proxy in front of this listener writes the client's address at the end of X-Forwarded-For. The broker uses it for access.anonymous, access rules and the log; allow and deny still apply to the proxy. A request without such an address gets HTTP 400. false: the client counts as having the proxy's address. If the proxy runs on this machine and names a remote client (X-Forwarded-For, X-Real-IP or Forwarded), the client's address is 0.0.0.0, so it does not count as local. */
    readonly trust_forwarded_for?: boolean | undefined
  }> | undefined
  /** The broker orders a certificate for these domains and renews it (docs/guides/lets-encrypt.md). Each listener of type tls or wss without certificate and key uses it, and so does each HTTP listener with acme = true. */
  readonly acme?: {
    /** The host names for which the broker orders and renews a certificate, by default from Let's Encrypt. There may be up to 100. With an empty list, the broker orders none. */
    readonly domains?: ReadonlyArray<string> | undefined
    /** Whether you accept the terms of service of the CA. ACME needs true. Those of Let's Encrypt are at https://letsencrypt.org/repository/. */
    readonly accept_terms?: boolean | undefined
    /** The address at which the CA can reach you. "" = none. */
    readonly email?: string | undefined
    /** The URL of the directory of the ACME server. "letsencrypt" is Let's Encrypt. "staging" is its test server, whose certificates no client trusts. The limits of [outbound] apply to it, also in this file. */
    readonly directory?: string | undefined
    /** The type of the key in the certificate: "ecdsa" (P-256) or "rsa" (2048 bits), which some old devices need. */
    readonly key_type?: "ecdsa" | "rsa" | undefined
    /** The profile of the certificate, such as "shortlived" at Let's Encrypt. It selects the lifetime and the extensions. "" = the default of the CA. If the CA lacks the profile, the order fails and its error lists those of the CA. */
    readonly profile?: string | undefined
    /** How the broker proves that the domains are yours: with "http-01" the CA connects to port 80 of each domain. With "dns-01" it reads a TXT record that dns_command sets. */
    readonly challenge?: "http-01" | "dns-01" | undefined
    /** The address on which the broker responds to HTTP-01. "::" also covers IPv6. */
    readonly http_address?: string | undefined
    /** The port on which the broker responds to HTTP-01, 1 to 65,535. It serves nothing else. The CA always connects to port 80, so another port needs a proxy or a port mapping. */
    readonly http_port?: number | undefined
    /** A program that sets and deletes TXT records, and its first arguments. It gets three more: "present" or "cleanup", the name of the record, and its value. It runs without a shell and has five minutes. */
    readonly dns_command?: ReadonlyArray<string> | undefined
    /** Time for new TXT records to reach all name servers, "1s" to "30m"; "0s" = the command waits itself. */
    readonly dns_wait?: string | 0 | undefined
    /** The key id for external account binding (EAB), which some CAs require. */
    readonly eab_key_id?: string | undefined
    /** The HMAC key for external account binding, in base64url as the CA shows it. */
    readonly eab_key?: string | undefined
    /** A PEM file with the CA of the HTTPS certificate of a private ACME server. "" = the CAs of the system. */
    readonly ca?: string | undefined
  } | undefined
  /** Zones have other limits for the clients of some listeners: those with zone = "<name>". The tables [zones.<name>.connection], [zones.<name>.session], [zones.<name>.queue] and [zones.<name>.limits] have the keys of [connection], [session] (except max_sessions), [queue] (except max_memory) and [limits] (except those of addresses). A session stays in the zone in which it was created. For example: [zones.field.connection] max_packet_size = "4KiB" */
  readonly zones?: Named<{
    readonly limits?: {
      /** How many messages one connection may publish per second, 0 to 10,000,000; 0 = no limit. limits.when_exceeded decides what happens to a faster client. */
      readonly message_rate?: number | undefined
      /** Packets that a client may send at once after a pause, 0 to 10,000,000. 0 = those of one second. The broker always allows at least a fifth of message_rate. */
      readonly message_burst?: number | undefined
      /** Bytes of PUBLISH packets per second of one connection, "0B" to "1GiB"; "0B" = no limit. A single packet may be larger, but then the client has to wait longer before the next one. */
      readonly byte_rate?: string | number | undefined
      /** Bytes that a client may send at once after a pause, "0B" to "1GiB". "0B" = those of one second. */
      readonly byte_burst?: string | number | undefined
      /** What happens to a client that sends faster than its rate. "slow": the broker stops reading from the client until the client is within its rate again. TCP slows the client down, no message is lost, and its keep alive does not expire. "refuse": the broker drops messages above the rate: it neither delivers nor retains them. MQTT 5 clients get PUBACK or PUBREC 0x97 Quota exceeded with QoS 1 and 2. 3.x clients cannot be told, so with QoS 1 and 2 they are disconnected. "disconnect": DISCONNECT 0x97 (3.x: closed). */
      readonly when_exceeded?: "slow" | "refuse" | "disconnect" | undefined
    } | undefined
    readonly connection?: {
      /** Time limit from the accepted socket to a complete CONNECT, "100ms" to "10m". After it the socket is closed. Each 1,000 bytes that arrive add one second. Raise it for satellite links. */
      readonly connect_timeout?: string | 0 | undefined
      /** The largest packet that a client may send. The broker disconnects a client that sends a larger one. Each client can make the broker hold this amount of memory. The range is 128 bytes to 268,435,460 bytes, which is MQTT's own limit. MQTT 5 clients are told the value. A larger packet gets DISCONNECT 0x95 Packet too large (3.x: closed) as soon as its header is read. In a cluster and with workers, cluster.max_frame must be larger, and the default is 256 KiB less than cluster.max_frame. */
      readonly max_packet_size?: string | number | undefined
      /** The largest CONNECT, 128 bytes to 268,435,460 bytes, and at most max_packet_size. While authentication is slow, unknown clients can use this amount of memory times overload.max_handshakes. A client with a larger CONNECT is disconnected as soon as its header is read, and the log has a line. Raise it if wills and passwords of 64 KiB each are needed. */
      readonly max_connect_size?: string | number | undefined
      /** Length of a client id in bytes, 23 to 65,535. A longer one gets CONNACK 0x85 Client Identifier not valid (3.x: 2). */
      readonly max_client_id_length?: number | undefined
      /** A client that is silent for its Keep Alive times this factor (90 s for 60 s and 1.5) gets DISCONNECT 0x8D Keep Alive timeout (3.x: closed), and its will is published. 1 to 10; MQTT specifies 1.5. A client is not silent while a large packet arrives from it with at least 100 bytes a second, or while it reads a backlog of messages. */
      readonly keep_alive_multiplier?: number | undefined
      /** The longest Keep Alive in seconds, 0 to 65,535; 0 = any. It replaces a longer or missing Keep Alive. MQTT 5 clients are told (Server Keep Alive); 3.x clients cannot be told, but the value applies to them too: they are disconnected if they are silent for longer than it allows. Set it to find dead connections behind NAT sooner. */
      readonly max_keep_alive?: number | undefined
      /** Levels of a topic name or filter, 1 to 1,024; "a/b/c" has three. A deeper one gets DISCONNECT 0x90 Topic Name invalid for a PUBLISH, or SUBACK 0x8F Topic Filter invalid (3.1.1: 0x80) for a subscription. */
      readonly max_topic_levels?: number | undefined
      /** Length of a topic name or filter in bytes, 1 to 65,535 (MQTT's own limit). A longer one gets the same responses as with max_topic_levels. */
      readonly max_topic_length?: number | undefined
      /** Whether the broker refuses control characters, such as a tab, and Unicode noncharacters in topic names, properties of messages and client ids. Strict subscribers disconnect at them. The publisher gets DISCONNECT 0x90 Topic Name invalid, or 0x81 for a property (3.x: closed). Subscribers do not get retained messages that have them. */
      readonly refuse_control_characters?: boolean | undefined
      /** Topic aliases that an MQTT 5 client may set, -1 to 65,535. 0 = none. -1 = automatic: 64 are accepted, but not offered to a client with a persistent session, because Paho for Java repeats messages with the aliases of its old connection. Any other value is offered to all clients. A higher alias gets DISCONNECT 0x94 Topic Alias invalid. Raise it for gateways that publish to many long topics. Each alias in use needs about 100 bytes. */
      readonly topic_alias_maximum?: number | undefined
      /** Topic aliases that the broker uses for messages to a client, 0 to 65,535, but never more than the client allows. 0 = none. */
      readonly outgoing_topic_alias_maximum?: number | undefined
      /** Unfinished QoS 1 and 2 messages that an MQTT 5 client may have sent, 0 to 65,535, and at most session.max_awaiting_pubrel. The client is told this value. A client that sends more gets DISCONNECT 0x93 Receive Maximum exceeded. 0 = automatic: the client is told 100, and may exceed that up to session.max_awaiting_pubrel, as Paho for Python does after a reconnect. Raise it for bridges that publish with QoS 2 over slow links. */
      readonly receive_maximum?: number | undefined
      /** Bytes that may wait in the socket of a slow client, "0B" to "1GiB". Above it QoS 0 messages for this client are dropped and counted, and QoS 1 and 2 messages stay in its queue. Slow clients can use this amount of memory each. "0B" = automatic: above 1 MiB, messages of any QoS wait in the queue. */
      readonly write_high_watermark?: string | number | undefined
      /** Bytes received from a client and not yet handled, "1KiB" to "16MiB". At this limit, the broker stops reading from the client, which then has to wait. Up to 256 KiB more may arrive within one turn, and one read may bring 512 KiB. */
      readonly mailbox_size?: string | number | undefined
      /** Another server for MQTT 5 clients: "host:port". They get it when this node shuts down (Server Reference of DISCONNECT) or is overloaded (of CONNACK, see overload.redirect). "" = none. */
      readonly server_reference?: string | undefined
      /** The start of the reply topics for MQTT 5 clients that request Response Information. "" = none. */
      readonly response_information?: string | undefined
      /** Whether clients may retain messages. MQTT 5 clients are told. With false, a retained PUBLISH or will gets 0x9A Retain not supported (3.x: closed). */
      readonly retain_available?: boolean | undefined
      /** Whether subscriptions may have the wildcards + and #. MQTT 5 clients are told. With false, such a filter gets SUBACK 0xA2 Wildcard Subscriptions not supported (3.1.1: 0x80). */
      readonly wildcard_available?: boolean | undefined
      /** Whether clients may share subscriptions, as in "$share/group/filter". MQTT 5 clients are told. With false, such a filter gets SUBACK 0x9E Shared Subscriptions not supported (3.1.1: 0x80). */
      readonly shared_available?: boolean | undefined
      /** The highest QoS that clients may use: 0, 1 or 2. MQTT 5 clients are told. A PUBLISH or will above it gets 0x9B QoS not supported (3.x: closed). Subscriptions are granted at most this QoS. */
      readonly maximum_qos?: 0 | 1 | 2 | undefined
    } | undefined
    readonly session?: {
      /** How long the broker keeps the session of an offline MQTT 3.1 or 3.1.1 client, "1s" to "3650d" or "never". After this time it deletes the client's subscriptions and queued messages. Only clients that connect with clean session 0 have such a session. session.max_expiry also limits this time. MQTT 5 clients choose the time themselves. A new value applies to existing sessions too: after you lower it to "7d", those of offline clients have at most 7 more days. */
      readonly persistent_expiry?: string | 0 | undefined
      /** The longest time for which the broker keeps the session of an offline client, "0s" to "3650d" or "never" for no limit. An MQTT 5 client that requests a longer Session Expiry Interval gets this value. */
      readonly max_expiry?: string | 0 | undefined
      /** How many QoS 1 and 2 messages the broker sends to one client before it waits for an acknowledgement, 0 to 65,535; 0 = automatic. Further messages wait in the queue. Raise it for a fast client on a link with a long round trip. A client gets at most this many messages for each round trip, and never more than its own Receive Maximum. With 0, the broker uses the Receive Maximum of an MQTT 5 client, up to 1,024. It uses 32 for MQTT 3 clients, and for clients that send no Receive Maximum or 65,535. It raises those 32 up to 1,024 for a client that pauses and then acknowledges all messages at once, as a collector does after it has written a batch. */
      readonly max_inflight?: number | undefined
      /** QoS 2 messages of one connection between PUBREC and PUBREL, 1 to 65,535. The default allows all. With a lower value, a client that exceeds it is disconnected (MQTT 5: 0x93 Receive Maximum exceeded). connection.receive_maximum cannot be higher than this. Exchanges of earlier connections do not count. If a session has more than this at a reconnect, the broker forgets and counts those that its last connection left untouched. */
      readonly max_awaiting_pubrel?: number | undefined
      /** When a connection has reached that limit, the broker drops those of its QoS 2 exchanges that have waited for PUBREL longer than this time, "1s" to "1d". Each is counted. Short values weaken "exactly once" for clients that repeat late. */
      readonly await_pubrel_timeout?: string | 0 | undefined
      /** The time after which an unacknowledged message is sent again. "0s": an unacknowledged message is sent again only when its client reconnects, as MQTT 5 requires. "1s" to "1h": 3.1 and 3.1.1 clients get it again on the same connection after this time. Use this only for old clients that lose messages. */
      readonly retry_interval?: string | 0 | undefined
      /** Subscriptions of one session, 1 to 1,000,000. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80). */
      readonly max_subscriptions?: number | undefined
      /** Messages on their way from publishers to one session's queue, 512 to 1,048,576. At this number the session runs before any other publisher. If over 500,000 arrive at once, and over twice this number, the broker refuses the publishers of further ones. It drops and counts those that it cannot refuse, such as messages with QoS 0. */
      readonly mailbox_capacity?: number | undefined
    } | undefined
    readonly queue?: {
      /** How many messages may wait for one offline or slow client, 0 to 10,000,000. At the limit, the broker drops a message as queue.when_full says, and counts it. 0 = automatic, which stores up to 1,000,000 messages with QoS 1 and 2 for a persistent session or a shared group. Messages in flight do not count. With 0, a queue holds 1,000 messages with QoS 0 or for a clean session. While the client is connected, and for 5 minutes after that, it may instead hold 256 MiB of them. If the disk runs short, a session above its share of the store's budget loses its oldest messages (docs/reference/limits.md). */
      readonly capacity?: number | undefined
      /** How many bytes of messages may wait for one client, "64KiB" to "1TiB", in memory and on disk together. At the limit, the broker drops a message as queue.when_full says, and counts it. A single message always fits. */
      readonly max_bytes?: string | number | undefined
      /** Which message is dropped when a queue is full. "drop_oldest_qos0_first" drops the oldest QoS 0 message, or the oldest of all if there is none. "drop_oldest" drops the oldest message of any QoS. "drop_newest" drops the new message, for clients that need the start of a history. With "drop_oldest_qos0_first", a shared group drops no message with QoS 1 or 2. The broker refuses its publisher instead. */
      readonly when_full?: "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest" | undefined
      /** Whether the broker queues QoS 0 messages for offline clients. With false, it queues only messages with QoS 1 and 2 for them. */
      readonly store_qos0?: boolean | undefined
    } | undefined
  }> | undefined
  /** A stream keeps the messages of its topic filters, whether anybody subscribes or not. Every client can read them later (docs/guides/history.md). Each table [streams.NAME] is one stream. NAME has 1 to 64 letters, digits, - and _. A reload applies changes. */
  readonly streams?: Named<{
    /** The topic filters of the messages that the stream keeps. Required. */
    readonly filters?: ReadonlyArray<string> | undefined
    /** Keeps a separate history for each tenant. The filters are then topics as tenants see them, and all limits apply to each tenant. Tenants can read only such streams. */
    readonly per_tenant?: boolean | undefined
    /** How long the stream keeps a message, "1s" to "3650d". With "never", only max_bytes limits the stream. */
    readonly max_age?: string | 0 | undefined
    /** The largest size of the stream, "1MiB" to "16TiB", on each node. Above it, the broker deletes the oldest messages. The workers of a node share this size. */
    readonly max_bytes?: string | number | undefined
    /** Subscriptions that read the stream, 1 to 10,000,000, on one node or worker, including those of absent clients. Further ones are refused with 0x97. Other users and addresses have a reserve of 10% if one takes all. */
    readonly max_readers?: number | undefined
  }> | undefined
  /** A message rule picks messages and events with SQL, and writes the results to a sink, sends them to a channel or publishes them again (docs/concepts/message-rules.md). Each table [message_rules.NAME] is one rule. NAME has letters, digits, - and _. A reload applies changes. */
  readonly message_rules?: Named<{
    /** Whether the message rule runs. If not, it makes no results and sends none, and those that wait stay. */
    readonly enabled?: boolean | undefined
    /** The SQL that picks messages and their fields. FROM names topic filters, and WHERE can add a condition such as payload.temp > 30. Required. */
    readonly sql?: string | undefined
    /** The sink that gets the results: the name of a table [sinks.NAME]. With "", the results go to the channel in `notify`, or are published as MQTT messages. */
    readonly sink?: string | undefined
    /** The channel that tells a person of the results: the name of a table [channels.NAME]. Results are grouped and throttled. "" = no notification. */
    readonly notify?: string | undefined
    /** The text for the sink, with placeholders such as ${temp}: a database statement, a command of Redis, a line of InfluxDB, the body of a request, the value of a Kafka record, a notification, or the payload of a new message. "" = JSON, but Kafka gets the payload of SELECT *. */
    readonly template?: string | undefined
    /** What happens to bytes that are not UTF-8: "raw" keeps them where the target can hold bytes, "base64" encodes them. "auto": a new message and Kafka keep them, other sinks get base64, and the rule logs once when it encodes. */
    readonly bytes?: "auto" | "raw" | "base64" | undefined
    /** The topic of the new message, if there is no sink. It may have placeholders. */
    readonly publish_topic?: string | undefined
    /** The QoS of the new message, if there is no sink: 0, 1, 2 or a placeholder such as "${qos}". A result without that field gets QoS 0. */
    readonly publish_qos?: 0 | 1 | 2 | string | undefined
    /** Whether the new message is retained, if there is no sink. It may be a placeholder such as "${flags.retain}"; a result without that field is not retained. */
    readonly publish_retain?: boolean | string | undefined
    /** Whether waiting messages survive a restart. true: messages with QoS 1 and 2 that match are stored before their publisher gets the acknowledgement, and stay until the sink has them. false: they may be lost when the broker stops. */
    readonly keep?: boolean | undefined
    /** Passes on only results that differ from the last one of the same topic. */
    readonly on_change?: boolean | undefined
    /** At most one result for each topic in this time, "10ms" to "30d". "0s" = all results. */
    readonly every?: string | 0 | undefined
    /** Messages that may wait for the sink, 1 to 100,000,000. Then when_full applies. */
    readonly queue_messages?: number | undefined
    /** The size of the messages that may wait, "64KiB" to "16TiB". Then when_full applies. */
    readonly queue_bytes?: string | number | undefined
    /** Which message is dropped when the queue is full: "drop_oldest", "drop_newest", or "drop_oldest_qos0_first". Dropped messages are counted. */
    readonly when_full?: "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest" | undefined
    /** A message that has waited longer is dropped, "1s" to "3650d". "never" = it is kept. */
    readonly max_age?: string | 0 | undefined
    /** The longest list that FOREACH takes, 1 to 100,000. A message with a longer list has no results and counts as too_large. */
    readonly max_elements?: number | undefined
    /** The size of all results of one message, "1KiB" to "128MiB". Above it, the rule drops them and counts one too_large. */
    readonly max_result_bytes?: string | number | undefined
    /** Results that the sink has refused and that the rule keeps, 1 to 100,000. Then it drops the oldest and counts it as discarded. */
    readonly set_aside_messages?: number | undefined
    /** The size of the refused results that the rule keeps, "1KiB" to "1GiB". They are in memory and on disk. */
    readonly set_aside_bytes?: string | number | undefined
  }> | undefined
  /** Message rules write to sinks. Each table [sinks.NAME] is one database, Kafka topic, web service or file, and several rules can use it. */
  readonly sinks?: Named<{
    /** Where the results go: "postgres" (also Timescale), "mysql" (also MariaDB), "influx" (also other databases that read its line protocol), "redis", "http", "file" or "kafka". Required. */
    readonly type?: "postgres" | "mysql" | "influx" | "redis" | "http" | "file" | "kafka" | undefined
    /** The address, without a password: "postgres://user@host/database", "mysql://user@host/database", "redis://host", "http://host:8086/api/v2/write?org=o&bucket=b" for InfluxDB, or the address of a web service. */
    readonly url?: string | undefined
    /** The password or the token for the server. InfluxDB takes a token. "file://PATH" = a file with it. */
    readonly password?: string | undefined
    /** The token endpoint that issues access tokens for Kafka. The broker uses the client credentials grant. */
    readonly oauth_token_url?: string | undefined
    /** The client ID at the token endpoint. */
    readonly oauth_client_id?: string | undefined
    /** The client secret at the token endpoint. "file://PATH" = a file with it. */
    readonly oauth_client_secret?: string | undefined
    /** The scope of the access token. "" = the default of the token endpoint. */
    readonly oauth_scope?: string | undefined
    /** The SASL extensions that Kafka gets with the token, as in ["logicalCluster=lkc-1"]. */
    readonly oauth_extensions?: ReadonlyArray<string> | undefined
    /** The headers of each request; for "http" and "influx", as in ["X-Key: secret"]. Logs and dumps do not show the values. */
    readonly headers?: ReadonlyArray<string> | undefined
    /** The method of each request; for "http": "post" or "put". */
    readonly method?: "post" | "put" | undefined
    /** How results are packed into requests. For "http": "single" = a request for each result. "list" = one request with a list of results in JSON. "lines" = one request with a line for each result. */
    readonly body?: "single" | "list" | "lines" | undefined
    /** Whether the broker connects to the server with TLS. An https:// address always uses it. */
    readonly tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: any certificate of the server is accepted. Deno always checks those of https:// addresses. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that may sign the server's certificate. "" = those of the system. */
    readonly ca?: string | undefined
    /** A PEM file with a certificate for this broker. "" = none. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate. */
    readonly key?: string | undefined
    /** The Kafka topic that gets the records. It must exist, and may have placeholders such as ${site}. */
    readonly topic?: string | undefined
    /** The key of each Kafka record, with placeholders. The records of one key stay in order. "" = no key. */
    readonly record_key?: string | undefined
    /** Further headers of each Kafka record, as in ["site: ${site}"]. A record always has the MQTT topic, the ID of the message, its user properties, and its Response Topic, Correlation Data and Content Type. */
    readonly record_headers?: ReadonlyArray<string> | undefined
    /** The time of each Kafka record, as a placeholder for milliseconds since 1970. "" = when the message arrived. "now" = when the record is sent. */
    readonly record_timestamp?: string | undefined
    /** How batches for Kafka are compressed: "none", "gzip", "snappy", "lz4" or "zstd". */
    readonly compression?: "none" | "gzip" | "snappy" | "lz4" | "zstd" | undefined
    /** The path of the file, relative to the data directory. Each result is one line. */
    readonly path?: string | undefined
    /** How results are written into the file. For "file": "csv" = values are escaped as cells, and a rule without a template writes its fields as columns. "text" = lines of JSON or of the template. "auto" = a template is CSV if the path ends with .csv or .tsv, or if the template looks like "${a},${b}". */
    readonly format?: "auto" | "text" | "csv" | undefined
    /** A new file begins at this size, "64KiB" to "1TiB", and each day. The old file gets the date in its name. */
    readonly max_file_size?: string | number | undefined
    /** How many files stay on the disk, 0 to 10,000. Above this number, the oldest file is deleted. 0 = all files stay. */
    readonly max_files?: number | undefined
    /** Some nodes of the Kafka cluster, as in ["kafka-1:9092", "kafka-2:9092"]. They name the other nodes. */
    readonly brokers?: ReadonlyArray<string> | undefined
    /** How the broker logs in to Kafka. "plain", "scram-sha-256" and "scram-sha-512" need username and password. "oauthbearer" needs oauth_token_url, oauth_client_id and oauth_client_secret. */
    readonly sasl_mechanism?: "none" | "plain" | "scram-sha-256" | "scram-sha-512" | "oauthbearer" | undefined
    /** The user name for Kafka. */
    readonly username?: string | undefined
    /** Results in one request, 1 to 10,000. */
    readonly batch_size?: number | undefined
    /** The size of the results in one request, "1KiB" to "64MiB". A larger result goes alone. */
    readonly batch_bytes?: string | number | undefined
    /** How long a result waits for others to make a batch, "1ms" to "1m". "0s" = not at all. */
    readonly batch_time?: string | 0 | undefined
    /** Time limit for the response to one request, "100ms" to "10m". The time for its upload is added, so a large batch also passes a slow link. */
    readonly timeout?: string | 0 | undefined
    /** Connections at the same time, 1 to 64. */
    readonly pool_size?: number | undefined
    /** The first pause after a failure, "100ms" to "1h". It grows with each further failure. */
    readonly retry_min?: string | 0 | undefined
    /** The longest pause between two attempts, "100ms" to "1d". */
    readonly retry_max?: string | 0 | undefined
  }> | undefined
  /** Plugins are files in TypeScript or JavaScript that change, drop or refuse messages, clients and subscriptions (docs/guides/plugins.md). A reload loads all of them again. */
  readonly plugins?: {
    /** The directory of the plugins. "" = there are none. The broker runs each file in it that ends with .ts, .js or .mjs, so nobody else may write there. */
    readonly directory?: string | undefined
    /** Time limit for each call of a hook, "1ms" to "1m". "auto" is 1 s for onMessage, and 5 s for onConnect and onSubscribe. */
    readonly time_limit?: string | 0 | undefined
    /** Clients about which the plugins are asked at the same time, 1 to 10,000. Others wait for their turn, as for an authenticator (authentication.timeout). Raise it if onConnect waits for a slow service. */
    readonly connects_at_a_time?: number | undefined
    /** How many messages of one client go to a plugin in a thread together, 1 to 1,000. Further messages wait for the next batch. With a slow plugin, a smaller number lets other clients wait less. */
    readonly batch_size?: number | undefined
    /** The policy if a call takes longer. "auto" refuses the client, subscription or message so that it can be tried again, unless the plugin declares itself optional. "pass" admits them unchecked. "drop" and "refuse" refuse clients and subscriptions, and discard a message: "drop" acknowledges it, and "refuse" tells a publisher with MQTT 5. */
    readonly on_timeout?: "auto" | "pass" | "drop" | "refuse" | undefined
    /** The policy for a plugin that throws, ends, returns an invalid value, is switched off, or does not load. The values are those of on_timeout. With "drop" and "refuse", the broker does not start if a plugin does not load. */
    readonly on_failure?: "auto" | "pass" | "drop" | "refuse" | undefined
    /** A hook is switched off when it has failed or timed out for this many different users or addresses without a success in between, 1 to 1,000,000; 1 counts as 2. The log has an error then. The hook comes on again by itself, after a second at first and a minute at most. */
    readonly max_failures?: number | undefined
    /** The limit for the values that one plugin keeps in context.state, "1KiB" to "16MiB". */
    readonly max_state?: string | number | undefined
  } | undefined
  /** Settings of one plugin. NAME in [plugin_settings.NAME] is the name of its file without the ending. All further keys are for the plugin, which reads them as context.settings. */
  readonly plugin_settings?: Named<{
    /** Whether the plugin runs in the broker itself. It is faster, but an endless loop stops the broker. */
    readonly in_process?: boolean | undefined
    readonly [key: string]: unknown
  }> | undefined
  /** Bridges connect this broker to others and carry messages between them (docs/concepts/bridges.md). Each table [bridges.NAME] is one bridge. NAME has 1 to 64 letters, digits, - and _. Messages for the remote broker are on disk before their publisher gets its acknowledgement. They wait there while the remote broker cannot be reached. A reload starts, stops and changes the bridges that differ, and keeps their messages. In the sample config file, uncomment both headers of the bridge. */
  readonly bridges?: Named<{
    /** When the bridge connects to the remote broker. "automatic": always connected. "lazy": connected only while messages wait for the remote broker, so it receives nothing in between. "manual": connected after `emqttd ctl bridges start`. */
    readonly start?: "automatic" | "lazy" | "manual" | undefined
    /** The address of the remote broker. Required. If the list has several, the bridge prefers the first one, and uses the next when that does not respond. An address begins with mqtt:// (port 1883), mqtts:// (TLS, port 8883), ws:// (WebSocket, port 80) or wss:// (WebSocket with TLS, port 443). For another port, add it after the host, as in "mqtts://broker.example:8884". The default path for WebSocket is /mqtt. */
    readonly addresses?: ReadonlyArray<string> | undefined
    /** Whether the bridge stays at another address when the first one is back. false: while the bridge uses another address, it returns to the first one as soon as that responds. true: it stays where it is until the connection ends. */
    readonly round_robin?: boolean | undefined
    /** The cloud service at the other end: "aws" (AWS IoT Core), "azure-iot-hub", "event-grid" (Azure Event Grid) or "hivemq-cloud". The bridge then respects its limits, and the broker refuses settings that cannot work there. "" = any broker. Default: the service whose host name is in addresses. */
    readonly peer?: "" | "aws" | "azure-iot-hub" | "event-grid" | "hivemq-cloud" | undefined
    /** The version of MQTT that the bridge uses: "5" or "3.1.1". "auto" = 5, or 3.1.1 if the remote broker refuses 5. */
    readonly protocol?: "auto" | "5" | "3.1.1" | undefined
    /** With MQTT 3.1.1, the bridge tells the remote broker that it is a bridge. false: it connects as an ordinary client. That broker then echoes the bridge's own messages, and clears RETAIN on live ones. */
    readonly bridge_bit?: boolean | undefined
    /** The client id at the remote broker. No other client there may use the same id. With "", the broker makes an id that stays the same for this bridge. */
    readonly client_id?: string | undefined
    /** The user name at the remote broker. */
    readonly username?: string | undefined
    /** The password at the remote broker: a text, or "file://PATH" for a file with it. Logs and dumps do not show it. */
    readonly password?: string | undefined
    /** A program that prints the password: its path and its arguments, as in ["/usr/local/bin/sas-token", "plant-1"]. The bridge runs it before each connection and uses its output as the password, for tokens that expire. */
    readonly password_command?: ReadonlyArray<string> | undefined
    /** A PEM file with the CAs that may sign the remote broker's certificate. "" = those of the system. */
    readonly ca?: string | undefined
    /** A PEM file with the certificate of this bridge, followed by its chain. "" = none. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate. */
    readonly key?: string | undefined
    /** The name that the remote broker's certificate must have, and that the bridge asks for in the TLS handshake. "" = the host in the address. */
    readonly server_name?: string | undefined
    /** Protocol names for ALPN. Some services need one on port 443. */
    readonly alpn?: ReadonlyArray<string> | undefined
    /** Whether the certificate must have the name of the remote broker. false: accepts a certificate for another name. Its CA is still checked. */
    readonly verify_name?: boolean | undefined
    /** The bridge sends something at least this often, "5s" to "18h". If the remote broker does not respond, the bridge connects again. */
    readonly keep_alive?: string | 0 | undefined
    /** Time limit for each step of connecting: name, TCP, TLS, response to CONNECT. "100ms" to "10m". */
    readonly connect_timeout?: string | 0 | undefined
    /** The remote broker has this time to acknowledge a message that has arrived there, and the link may make no progress for this time while a response is due, "1s" to "1h". After it, the bridge connects again and repeats the message. A transfer that keeps moving may take longer. */
    readonly answer_timeout?: string | 0 | undefined
    /** The pause before the second attempt to connect, "100ms" to "1h". Later pauses are longer, up to retry_max, and vary at random, so that not all bridges come back at once. */
    readonly retry_min?: string | 0 | undefined
    /** The longest pause between two attempts, "100ms" to "1d". */
    readonly retry_max?: string | 0 | undefined
    /** Whether each connection begins a new session at the remote broker. true: the remote broker keeps no messages for the bridge while it is not connected. Outgoing messages wait here in any case. */
    readonly clean_start?: boolean | undefined
    /** How long a remote MQTT 5 broker keeps messages for the disconnected bridge, "0s" to "3650d" or "never" (for ever). Some services keep them for a shorter time. */
    readonly session_expiry?: string | 0 | undefined
    /** A lazy bridge connects when this many messages wait, 1 to 10,000,000. */
    readonly lazy_messages?: number | undefined
    /** A lazy bridge disconnects after this time without a message, "1s" to "1d". */
    readonly lazy_idle?: string | 0 | undefined
    /** The local user whose access rules apply to the messages that the bridge publishes and receives here. "" = it may use all topics of its table. */
    readonly user?: string | undefined
    /** Connections to the remote broker, 1 to 64, each with its own client id. The messages of one publisher stay on one connection and in order. Raise it if one connection is too slow. */
    readonly connections?: number | undefined
    /** Bridges that a message may cross, 1 to 100. It ends loops of three and more brokers. MQTT 5 only. */
    readonly max_hops?: number | undefined
    /** Whether messages keep their retain flag on the way out. false: messages and the status go to the remote broker without RETAIN, for brokers that refuse it. */
    readonly outgoing_retain?: boolean | undefined
    /** Whether the Response Topic of MQTT 5 gets the prefixes of the topics too. Then a reply finds its way back, and the remote broker cannot aim it outside of local_prefix. Switch it off only if your services change the prefix themselves. */
    readonly map_response_topic?: boolean | undefined
    /** A topic here that shows whether this bridge is connected: "1" or "0", retained. "" = none. */
    readonly local_status_topic?: string | undefined
    /** A status topic at the remote broker: "0" is the will of the bridge. "" = none. */
    readonly remote_status_topic?: string | undefined
    /** Messages that may wait for each connection, 1 to 100,000,000. At this limit, when_full decides which message is dropped. Every drop is counted, and the log warns before. */
    readonly queue_messages?: number | undefined
    /** The size of the waiting messages on disk, "64KiB" to "16TiB". */
    readonly queue_bytes?: string | number | undefined
    /** Which message is dropped when the queue is full: "drop_oldest", "drop_newest" or "drop_oldest_qos0_first", as in [queue]. */
    readonly when_full?: "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest" | undefined
    /** The topics that cross the bridge. Each entry has a filter, and a direction: "out" to the remote broker, "in" from it, or "both". A bridge may have up to 1,000 entries. To rename topics, give an entry prefixes: with the filter "sensors/#" and the remote_prefix "plant-1/", the local topic sensors/a is plant-1/sensors/a at the remote broker. */
    readonly topics?: ReadonlyArray<{
      /** The topics, as in "sensors/#". Required. With "" both prefixes are whole topics, and the bridge maps one to the other. */
      readonly filter?: string | undefined
      /** The way that the messages go. "out": from here to the remote broker. "in": from there to here. "both": each way. */
      readonly direction?: "out" | "in" | "both" | undefined
      /** The highest QoS of these messages: 0, 1 or 2. With 0, messages are lost when the connection ends. */
      readonly qos?: 0 | 1 | 2 | undefined
      /** The beginning of the topic here, as in "cloud/". It usually ends with "/". */
      readonly local_prefix?: string | undefined
      /** The beginning of the topic at the remote broker, as in "plant-1/". */
      readonly remote_prefix?: string | undefined
      /** A message that has waited longer for the remote broker is dropped, "1s" to "3650d". "never" = it is kept. Set it for commands that are dangerous when they are late. Not for "in": see session_expiry. */
      readonly max_age?: string | 0 | undefined
    }> | undefined
  }> | undefined
  /** A Kafka source publishes the records of a Kafka topic as MQTT messages (docs/guides/kafka.md). Each table [kafka_sources.NAME] is one source. NAME has 1 to 64 letters, digits, - and _. In a cluster one node reads, and another one takes over. A reload applies changes. */
  readonly kafka_sources?: Named<{
    /** Whether the source reads. If not, it keeps its position, and the records wait in Kafka. */
    readonly enabled?: boolean | undefined
    /** Some nodes of the Kafka cluster, as in ["kafka-1:9092", "kafka-2:9092"]. They name the other nodes. */
    readonly brokers?: ReadonlyArray<string> | undefined
    /** How the broker logs in to Kafka. "plain", "scram-sha-256" and "scram-sha-512" need username and password. "oauthbearer" needs oauth_token_url, oauth_client_id and oauth_client_secret. */
    readonly sasl_mechanism?: "none" | "plain" | "scram-sha-256" | "scram-sha-512" | "oauthbearer" | undefined
    /** The user name for Kafka. */
    readonly username?: string | undefined
    /** The password or the token for the server. InfluxDB takes a token. "file://PATH" = a file with it. */
    readonly password?: string | undefined
    /** The token endpoint that issues access tokens for Kafka. The broker uses the client credentials grant. */
    readonly oauth_token_url?: string | undefined
    /** The client ID at the token endpoint. */
    readonly oauth_client_id?: string | undefined
    /** The client secret at the token endpoint. "file://PATH" = a file with it. */
    readonly oauth_client_secret?: string | undefined
    /** The scope of the access token. "" = the default of the token endpoint. */
    readonly oauth_scope?: string | undefined
    /** The SASL extensions that Kafka gets with the token, as in ["logicalCluster=lkc-1"]. */
    readonly oauth_extensions?: ReadonlyArray<string> | undefined
    /** Whether the broker connects to the server with TLS. An https:// address always uses it. */
    readonly tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: any certificate of the server is accepted. Deno always checks those of https:// addresses. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that may sign the server's certificate. "" = those of the system. */
    readonly ca?: string | undefined
    /** A PEM file with a certificate for this broker. "" = none. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate. */
    readonly key?: string | undefined
    /** The topic that the source reads, with all its partitions. Required. */
    readonly topic?: string | undefined
    /** The group under which the source commits its offsets. Nobody else may use it, not even another emqttd that reads the same topic. "" = "emqttd-NAME". */
    readonly group?: string | undefined
    /** Where a new group begins to read: "end", "beginning", or a time such as "2026-05-01T08:00:00Z". Later starts continue at the committed offsets. */
    readonly start?: string | undefined
    /** The topic of each message, with placeholders for parts of the record: ${key}, ${value.NAME}, ${headers.NAME}, ${topic}, ${partition}, ${offset} and ${timestamp}. Required. */
    readonly publish_topic?: string | undefined
    /** The source publishes only to topics that match this filter. Any other record becomes a dead letter. "" = it follows from publish_topic: a placeholder fills one level, and in the last level it may fill several. */
    readonly publish_filter?: string | undefined
    /** The payload of each message, with the same placeholders as the topic. "${value}" is the record's value, byte for byte. A tombstone always has an empty payload. */
    readonly publish_payload?: string | undefined
    /** The QoS of each message: 0, 1, 2 or a placeholder such as "${headers.qos}". A record without that part gets QoS 1. */
    readonly publish_qos?: 0 | 1 | 2 | string | undefined
    /** Whether each message is retained. A tombstone then clears the retained message of its topic. It may be a placeholder; a record without that part is not retained. */
    readonly publish_retain?: boolean | string | undefined
    /** How long the source waits for a connected subscriber whose queue fills up, "100ms" to "1h". A subscriber that takes too few messages in this time is left behind, and its queue may overflow. "0s" = the source never waits. */
    readonly subscriber_wait?: string | 0 | undefined
    /** How long clients get to subscribe again after a start of the node or a takeover, "1s" to "10m". All records wait for the first third of this time. Then a record waits only if nobody has subscribed to its topic. "0s" = no record waits. */
    readonly start_wait?: string | 0 | undefined
    /** The source skips a record whose timestamp is older than this, "1s" to "3650d". Any other message expires at that age, also in a queue or as a retained message. */
    readonly max_age?: string | 0 | undefined
    /** Time limit for the response to one request, and for a pause within it, "100ms" to "10m". */
    readonly timeout?: string | 0 | undefined
    /** Records that cannot become a message and that the source keeps, 1 to 100,000. Then it drops the oldest and raises an alert. */
    readonly max_dead_letters?: number | undefined
    /** The size of the dead letters that the source keeps, "64KiB" to "1GiB". Of a record above an eighth of this size, it keeps only the partition and the offset. */
    readonly max_dead_letter_bytes?: string | number | undefined
  }> | undefined
  /** Limits for the connections that somebody sets up or tests through the API, the dashboard or `emqttd ctl`: bridges, sinks, Kafka sources, channels, the heartbeat, and the services for users and access rules (docs/reference/security.md). The broker checks the address after it has resolved the name. Addresses in this file have no limits. */
  readonly outbound?: {
    /** Networks to which the broker may connect, such as ["10.0.0.0/8"]. Empty = all. */
    readonly allow?: ReadonlyArray<string> | undefined
    /** Networks to which it may not connect, such as ["127.0.0.0/8", "::1"]. It takes precedence over allow. */
    readonly deny?: ReadonlyArray<string> | undefined
    /** Whether the broker may connect to link-local addresses (169.254.0.0/16 and fe80::/10), and to the other addresses at which clouds give out the credentials of a machine. */
    readonly link_local?: boolean | undefined
    /** Whether the broker may connect to Unix sockets. Databases often trust their clients there without a password. */
    readonly unix_sockets?: boolean | undefined
    /** Whether the broker may connect to its own management ports: those for the HTTP API and for the cluster. */
    readonly management_ports?: boolean | undefined
  } | undefined
  readonly access?: {
    /** Which clients may connect without a user name: "loopback" (only clients on this machine), "anywhere" or "nowhere". The default is "loopback" until the broker has any authentication, and then "nowhere". With "loopback", the clients of a tunnel or a TCP proxy on this machine need no login either. On a network that you do not control, "anywhere" lets everybody use the broker. The setting applies if authentication.links has "anonymous". Other clients get CONNACK 0x87 Not authorized (3.x: 5), and the log says so. If "anonymous" is the only entry of authentication.links, the broker checks no user name or password, so these clients may also send any name (docs/reference/authentication.md). */
    readonly anonymous?: "loopback" | "anywhere" | "nowhere" | undefined
    /** Topic filters to which no client may subscribe. They are compared as text: ["#"] rejects "#" but not "a/#". The response is SUBACK 0x80 in all versions. */
    readonly refused_subscriptions?: ReadonlyArray<string> | undefined
  } | undefined
  /** Limits above which new clients are rejected, so that connected clients keep their service. Similar limits are listeners.*.max_connections, listeners.*.max_connection_rate and node.memory_high_watermark. The log gets one line when a limit is reached and one when the overload ends. `emqttd ctl status` shows the limits that are currently reached. */
  readonly overload?: {
    /** How many clients may be connected to all listeners together, 0 to 10,000,000. With 0, only the limit of each listener applies. A further client gets CONNACK 0x97 Quota exceeded (3.x: 3). */
    readonly max_connections?: number | undefined
    /** Connections whose CONNECT has no response yet, 1 to 1,000,000, including TLS handshakes. A further client gets CONNACK 0x97 Quota exceeded (3.x: 3), or is disconnected if its TLS handshake has not begun. Raise it if many distant clients reconnect at once. */
    readonly max_handshakes?: number | undefined
    /** The limit of handshakes for one address (IPv6: for one /64 network), 0 to 1,000,000; 0 = no limit. Keep it below max_handshakes, so that one address cannot keep out all others. A load balancer without PROXY protocol counts as one address. */
    readonly max_handshakes_per_address?: number | undefined
    /** Delay of the event loop, averaged over about 400 ms: "10ms" to "1m"; "0s" = off. Above it: CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_event_loop_lag?: string | 0 | undefined
    /** How an overloaded broker sends MQTT 5 clients to another server. If connection.server_reference is set, they get "use_another_server" (0x9C) or "server_moved" (0x9D, which clients may remember) instead of 0x97 or 0x89. "none" = the original code, with the reference if MQTT allows it. A client that exceeds a connection rate or the limit of its address is not redirected. */
    readonly redirect?: "use_another_server" | "server_moved" | "none" | undefined
  } | undefined
  /** How clients prove their identity. The authenticators are asked in their order until one allows or denies. If no authenticator knows the client, it is rejected: CONNACK 0x86 with a user name, otherwise 0x87 (3.x: 4 and 5). See docs/reference/authentication.md. */
  readonly authentication?: {
    /** The ways in which clients log in, in the order in which the broker tries them. "users" are the users of the dashboard and of `emqttd ctl users`, and "anonymous" admits the clients that access.anonymous allows. The choices are "client_id_file", "password_file", "dynamic_security", "users", "jwt", "http", "postgres", "mysql", "redis", "ldap", "certificate", "anonymous". Each may stand in the list once, and has its own table of settings, such as [auth_jwt]. Together with other entries, "anonymous" admits only clients that send no user name. */
    readonly links?: ReadonlyArray<"client_id_file" | "password_file" | "dynamic_security" | "users" | "jwt" | "http" | "postgres" | "mysql" | "redis" | "ldap" | "certificate" | "anonymous"> | undefined
    /** What happens if an authenticator fails or does not respond in time: "deny" (CONNACK 0x88 Server unavailable, 3.x: 3) or "ignore" (the next authenticator is asked; if none allows the client, it is rejected). */
    readonly on_failure?: "deny" | "ignore" | undefined
    /** What happens to connected clients that could no longer connect after a reload: "disconnect" (MQTT 5: DISCONNECT 0x87 Not authorized) or "keep" (they stay until they disconnect). This concerns clients whose authenticator was removed or no longer knows them, as far as the broker can tell without their password. It also concerns clients whose address their listener no longer allows, and those whose certificate has expired or is no longer trusted. */
    readonly when_revoked?: "disconnect" | "keep" | undefined
    /** Time between two look-ups of a connected client in a database, LDAP or an HTTP service, "1s" to "30d", or "never". A client whose user was removed or has a new password is disconnected, and one that the HTTP service denies a subscription loses it. A look-up that fails changes nothing (docs/reference/authentication.md). */
    readonly recheck_interval?: string | 0 | undefined
    /** Time limit for the response of one authenticator, "100ms" to "5m". A busy authenticator may first queue a client for half of this time, at most 5 s. A client that would wait longer gets CONNACK 0x89 Server busy (3.x: 3) at once. listeners.*.connect_timeout limits all authenticators together. */
    readonly timeout?: string | 0 | undefined
    /** Clients that may wait for a response at the same time, 1 to 1,000,000. A further client gets CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_waiting?: number | undefined
    /** Passwords checked at the same time, 0 to 64, each on its own thread. 0 = one for each core that the broker may use, divided among the workers. Set a number to leave cores to other programs. */
    readonly hashes_at_a_time?: number | undefined
    /** Passwords that may wait for a check, 0 to 100,000. Fewer wait if they could not be checked in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). A longer queue does not admit more clients per second. */
    readonly hashes_waiting?: number | undefined
    /** The limit of waiting passwords for one address (IPv6: for one /64 network), 0 to 100,000. A further client gets CONNACK 0x89 Server busy (3.x: 3). Addresses take turns. In a full queue, a newcomer displaces a client of an address or user name with many entries. */
    readonly hashes_waiting_per_address?: number | undefined
    /** Clients whose correct password is remembered, 0 to 1,000,000 (0 = none), about 300 bytes each. If such a client reconnects with the same password from the same address, the broker needs neither a hash nor a database. It stores only a keyed hash of the password, and forgets it at a reload. */
    readonly cache_size?: number | undefined
    /** How long a correct password is remembered, "1s" to "1d", or "0s" (not at all). For this time a user that was removed in a database can still connect. */
    readonly cache_ttl?: string | 0 | undefined
    /** How long the broker rejects the same wrong password without checking it again, "1s" to "1m", or "0s" (not at all). A password that was corrected in a database works after this time. */
    readonly refusal_ttl?: string | 0 | undefined
    /** The number of different wrong passwords after which an address has to pause, 0 to 10,000; 0 = any number. They count within failure_window, and for IPv6 per /64 network. Its clients then get CONNACK 0x89 Server busy (3.x: 3) for failure_pause, and the log has one line. Clients whose correct password is remembered can still connect. Set 0 if all clients have the same address, as behind a proxy without proxy_protocol. */
    readonly failures_per_address?: number | undefined
    /** The limit of wrong passwords for one client id, from any address, 0 to 10,000. The addresses that have sent them then have to pause for this client id, and each further address has one attempt. If as many addresses have failed, only the device's last address and a generated password still get in. */
    readonly failures_per_client_id?: number | undefined
    /** The time in which wrong passwords are counted, "1s" to "1d". */
    readonly failure_window?: string | 0 | undefined
    /** How long further attempts are rejected, "1s" to "1d". */
    readonly failure_pause?: string | 0 | undefined
    /** Addresses with wrong passwords to remember, and the same number of client ids, 100 to 1,000,000. Above it the oldest are forgotten. */
    readonly failures_remembered?: number | undefined
    /** The clients that may take over an existing session, with or without a connected client. "same_user": the session of a verified user is only for that user, and for a login that is bound to the client id. Others get CONNACK 0x85 Client Identifier not valid (3.x: 2), and the session does not change. "anyone": every client that may connect with this client id can read or discard the queue, also that of a deleted user. */
    readonly takeover?: "anyone" | "same_user" | undefined
  } | undefined
  /** The authenticator "jwt": a client may connect with a valid token that was signed with a known key. */
  readonly auth_jwt?: {
    /** The URL of the identity provider, exactly as its tokens name it. The claim "iss" must be one of these. Empty = any. Without a secret and other keys, the broker finds the keys of each by OpenID Connect Discovery. */
    readonly issuer?: ReadonlyArray<string> | undefined
    /** The name that the provider gives to the broker in its tokens. The claim "aud" must have one of these. Empty = a token with "aud" is rejected. */
    readonly audience?: ReadonlyArray<string> | undefined
    /** A PEM file with a public key or a certificate. Set at most one of this, jwks_file and jwks_url. */
    readonly public_key_file?: string | undefined
    /** A file with a JWKS: it has several keys with a "kid" each. */
    readonly jwks_file?: string | undefined
    /** The URL from which the broker downloads a JWKS. If a token has an unknown key, the broker downloads the JWKS again at once. */
    readonly jwks_url?: string | undefined
    /** A PEM file with the CAs of the identity provider. "" = those of the system. */
    readonly jwks_ca?: string | undefined
    /** The claim with the client id: a name or a path such as "device.id"; "" = none. The client must use this id, or gets it if it sends none. */
    readonly claim_client_id?: string | undefined
    /** The claim with the user name. It replaces the name that the client sends. "" = the client has no user name, because nothing has checked the one that it sends. */
    readonly claim_user_name?: string | undefined
    /** The claim with the client's tenant: a name, or a list or an object with one name; "" = none. A token with no tenant or with several is rejected. */
    readonly claim_tenant?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The tenant of all clients of this issuer. It replaces claim_tenant. "" = none. */
    readonly tenant?: string | undefined
    /** The claim that is true for superusers. */
    readonly claim_superuser?: string | undefined
    /** The claim with access rules for this client. They are asked before all other rules (docs/reference/access-rules.md). If they are invalid, the token is rejected. A token without the claim raises an alert, unless "?" follows the name. */
    readonly claim_acl?: string | undefined
    /** Whether a token needs the claim with access rules. Otherwise the other access rules decide alone for such a client, and the default ones allow almost everything. */
    readonly require_acl?: boolean | undefined
    /** What happens if a client sends an ID token instead of an access token: "report" (it logs in, and raises an alert), "accept" or "refuse". An ID token often lacks the claims that limit a client. */
    readonly id_tokens?: "report" | "accept" | "refuse" | undefined
    /** The field of CONNECT with the token: "password" or "user_name". */
    readonly from?: "password" | "user_name" | undefined
    /** The secret for HS256, HS384 and HS512: at least 32 bytes, or file://PATH. Everybody who knows it can create tokens. */
    readonly secret?: string | undefined
    /** A file with the secret. It takes precedence over secret. */
    readonly secret_file?: string | undefined
    /** Whether the secret is written in base64. */
    readonly secret_base64?: boolean | undefined
    /** Time between two downloads of the JWKS, "1s" to "1d". The clients of a key that it no longer has are disconnected. */
    readonly jwks_refresh?: string | 0 | undefined
    /** The shortest time between two downloads that tokens with unknown keys cause, "1s" to "1h". While the broker has no keys, it is 1 s. */
    readonly jwks_cooldown?: string | 0 | undefined
    /** If the keys could not be downloaded for this time, they are no longer trusted. "1m" to "30d", or "never". Until then they outlast a reload and a restart. */
    readonly jwks_max_age?: string | 0 | undefined
    /** Time limit for one download, "100ms" to "1m". */
    readonly jwks_timeout?: string | 0 | undefined
    /** The accepted algorithms: HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA, Ed25519. Empty = all for which there is a secret or a key. "none" is never accepted. */
    readonly algorithms?: ReadonlyArray<string> | undefined
    /** Tolerance for the times in a token, because clocks differ: "exp" and "nbf" may be off by "0s" to "10m". */
    readonly leeway?: string | 0 | undefined
    /** Whether a token needs an expiry time: the claim "exp". The connection ends when the token expires (MQTT 5: DISCONNECT 0xA0). */
    readonly require_exp?: boolean | undefined
    /** Limit of a token's length in bytes, 256 to 65,535. A longer one is rejected without being read. */
    readonly max_token_length?: number | undefined
  } | undefined
  /** A further issuer for the authenticator "jwt", with its own keys, audiences and claims. Each table [jwt_issuers.NAME] needs issuer. It inherits none of the settings below from [auth_jwt], whose other settings hold for all issuers. */
  readonly jwt_issuers?: Named<{
    /** The URL of the identity provider, exactly as its tokens name it. The claim "iss" must be one of these. Empty = any. Without a secret and other keys, the broker finds the keys of each by OpenID Connect Discovery. */
    readonly issuer?: ReadonlyArray<string> | undefined
    /** The name that the provider gives to the broker in its tokens. The claim "aud" must have one of these. Empty = a token with "aud" is rejected. */
    readonly audience?: ReadonlyArray<string> | undefined
    /** A PEM file with a public key or a certificate. Set at most one of this, jwks_file and jwks_url. */
    readonly public_key_file?: string | undefined
    /** A file with a JWKS: it has several keys with a "kid" each. */
    readonly jwks_file?: string | undefined
    /** The URL from which the broker downloads a JWKS. If a token has an unknown key, the broker downloads the JWKS again at once. */
    readonly jwks_url?: string | undefined
    /** A PEM file with the CAs of the identity provider. "" = those of the system. */
    readonly jwks_ca?: string | undefined
    /** The claim with the client id: a name or a path such as "device.id"; "" = none. The client must use this id, or gets it if it sends none. */
    readonly claim_client_id?: string | undefined
    /** The claim with the user name. It replaces the name that the client sends. "" = the client has no user name, because nothing has checked the one that it sends. */
    readonly claim_user_name?: string | undefined
    /** The claim with the client's tenant: a name, or a list or an object with one name; "" = none. A token with no tenant or with several is rejected. */
    readonly claim_tenant?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The tenant of all clients of this issuer. It replaces claim_tenant. "" = none. */
    readonly tenant?: string | undefined
    /** The claim that is true for superusers. */
    readonly claim_superuser?: string | undefined
    /** The claim with access rules for this client. They are asked before all other rules (docs/reference/access-rules.md). If they are invalid, the token is rejected. A token without the claim raises an alert, unless "?" follows the name. */
    readonly claim_acl?: string | undefined
    /** Whether a token needs the claim with access rules. Otherwise the other access rules decide alone for such a client, and the default ones allow almost everything. */
    readonly require_acl?: boolean | undefined
    /** What happens if a client sends an ID token instead of an access token: "report" (it logs in, and raises an alert), "accept" or "refuse". An ID token often lacks the claims that limit a client. */
    readonly id_tokens?: "report" | "accept" | "refuse" | undefined
  }> | undefined
  /** The authenticator and the rule source "http" ask an HTTP service. Parameters, paths and header values may have these placeholders: %u user name, %c client id, %P password, %a address, %l listener, %C common name and %d subject of the certificate. acl_req has %t topic, %A (1 subscribe, 2 publish), %q QoS and %r RETAIN, but not %P. %% is a percent sign. Values are escaped as their context requires. */
  readonly auth_http?: {
    /** The URL that decides whether a client may connect. 200 with an empty body or "ok" allows, and 4xx denies; the body "ignore" asks the next authenticator. The response may also be JSON with a "result": {"result": "allow", "deny" or "ignore", "is_superuser": …, "user_name": …, "acl": […], "expire_at": seconds}. A body that the broker does not understand is a failure (docs/reference/authentication.md#http). */
    readonly auth_req?: string | undefined
    /** How the login request is sent: "post" (as a form), "get" (in the URL) or "json" (as a JSON body). */
    readonly auth_req_method?: "post" | "get" | "json" | undefined
    /** The names and values of the parameters. */
    readonly auth_req_params?: string | undefined
    /** How the broker reads the responses of the service. "auto": as auth_req describes. "status": the same, but 2xx with an unknown body allows, so the service must refuse with 4xx. "go_auth": only the text "ok" or the JSON {"ok": true} allows, as in mosquitto-go-auth. "emqx4": status 200 allows with any body but "ignore". "emqx5": only status 204, or 200 with the JSON "result" "allow", allows. "deny" denies, and any other response asks the next authenticator. */
    readonly response_format?: "auto" | "status" | "go_auth" | "emqx4" | "emqx5" | undefined
    /** The field of the JSON response with the client's tenant, such as "tenant"; "" = none. A client is rejected if the response names no tenant or several. */
    readonly tenant_field?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The URL that tells whether a client is a superuser. Sent after an "allow". A response that would allow a login means yes, unless it has "is_superuser": false. "" = no request. */
    readonly super_req?: string | undefined
    /** How the superuser request is sent: as in auth_req_method. */
    readonly super_req_method?: "post" | "get" | "json" | undefined
    /** The parameters of the superuser request. */
    readonly super_req_params?: string | undefined
    /** The URL that decides whether a client may publish or subscribe. For { type = "http" } in authorization.sources. The responses are those of auth_req, and "ignore" asks the next source. */
    readonly acl_req?: string | undefined
    /** How the access request is sent: as in auth_req_method. */
    readonly acl_req_method?: "post" | "get" | "json" | undefined
    /** The parameters of the access request. */
    readonly acl_req_params?: string | undefined
    /** Headers for every request: each as "name: value". The values are secret. */
    readonly headers?: ReadonlyArray<string> | undefined
    /** A PEM file with the CAs that signed the service's certificate. "" = those of the system. */
    readonly ca?: string | undefined
    /** Whether requests to a nearby service use the proxy. false: requests to a service on this machine or in the local network never use the proxy in HTTP_PROXY, because they contain passwords. Such a service has a loopback or private address, a name without a dot, or a name that ends in .local, .lan or .internal. true: they use the proxy, unless NO_PROXY names the service. */
    readonly proxy_nearby?: boolean | undefined
    /** Time limit for one response, "100ms" to "1m". */
    readonly timeout?: string | 0 | undefined
    /** Requests at the same time, 1 to 1,000. The authenticator and the rule source have this number each. */
    readonly pool_size?: number | undefined
    /** Requests that may wait, 0 to 1,000,000. Fewer logins wait if they could not be served in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). For a further request of the rule source, acl_on_failure applies. */
    readonly max_waiting?: number | undefined
    /** The largest response that the broker reads, "1KiB" to "1MiB". */
    readonly max_answer?: string | number | undefined
    /** After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. 0 to 1,000; 0 = never. */
    readonly breaker_failures?: number | undefined
    /** Length of the pause after failures, "100ms" to "10m". Then one request tests whether the service is back. */
    readonly breaker_rest?: string | 0 | undefined
    /** What happens if the rule source gets no response: "deny" or "ignore" (the next source is asked). */
    readonly acl_on_failure?: "deny" | "ignore" | undefined
  } | undefined
  /** The authenticator "certificate": a client may connect from any address with a certificate that the listener has verified (listeners.*.ca, client_certificate). Its user name is the common name. With the listener's certificate_as = "user_name_dn" or "user_name_san" it is the subject or an alternative name, and no common name is needed. */
  readonly auth_certificate?: {
    /** The names of the listeners on which a certificate is a login. Empty = all that verify client certificates. */
    readonly listeners?: ReadonlyArray<string> | undefined
    /** The whole common name must match this expression. "" = any. */
    readonly common_name_regex?: string | undefined
  } | undefined
  /** The users in the node's own store, which `emqttd ctl users` manages. They are used if authentication.links has "users", and for enhanced authentication. */
  readonly auth_users?: {
    /** The field that identifies a user: "user_name" or "client_id". */
    readonly key?: "user_name" | "client_id" | undefined
    /** The number of users that the store may have: the limit for `emqttd ctl users add`, 0 to 10,000,000. Each user needs about 1 KB of memory. */
    readonly max_users?: number | undefined
  } | undefined
  /** Enhanced authentication of MQTT 5 (RFC 5802, RFC 7677). A client proves that it knows the password of a user of [auth_users] without sending it. It can do so again while it is connected. */
  readonly auth_scram?: {
    /** The methods that the broker offers: "SCRAM-SHA-1", "SCRAM-SHA-256" and "SCRAM-SHA-512". Empty = a CONNECT with an authentication method gets 0x8C Bad authentication method. A user can only use the methods that were in this list when the password was set. In the environment: "SCRAM-SHA-256, SCRAM-SHA-512". */
    readonly mechanisms?: ReadonlyArray<"SCRAM-SHA-1" | "SCRAM-SHA-256" | "SCRAM-SHA-512"> | undefined
    /** Rounds of the hash for new passwords, 4,096 to 1,000,000. Each client must compute them. So must an attacker with a copy of the store, for each guess. */
    readonly iterations?: number | undefined
  } | undefined
  /** etc/clients.config of the Erlang emqttd: one client id a line, optionally with the address or network from which the client must connect: "sensor1", "sensor2 10.0.0.0/8". From another address it gets CONNACK 0x87 Not authorized (3.x: 5). SIGHUP reads the file again. */
  readonly auth_client_id_file?: {
    /** The path of the file; "" = none. */
    readonly path?: string | undefined
    /** What happens to a client id that is not in the file: "ignore" (the next authenticator is asked) or "deny". */
    readonly unknown?: "ignore" | "deny" | undefined
  } | undefined
  /** Users and password hashes, one a line, as `emqttd passwd` and mosquitto_passwd write them: "user:hash". ":superuser" at the end marks a superuser, to whom no access rule applies. Hashes: PBKDF2 (SHA-256 and SHA-512), scrypt, argon2id (if the runtime supports it), bcrypt, Mosquitto's $6$ and $7$, and those of mosquitto-go-auth. A wrong password gets CONNACK 0x86 (3.x: 4). If the user is not in the file, the next authenticator is asked. SIGHUP reads the file again; if it has an error, the old users stay. */
  readonly auth_password_file?: {
    /** The file with users and password hashes, as emqttd passwd writes it. The broker asks the file only if authentication.links has "password_file". */
    readonly path?: string | undefined
  } | undefined
  /** The clients in dynamic-security.json of Mosquitto, with their password hashes. A disabled client gets CONNACK 0x87 (3.x: 5), and so does one that is bound to another client id. The roles in the file apply if authorization.sources names it too. SIGHUP reads the file again; if it has an error, the old users stay. */
  readonly auth_dynamic_security?: {
    /** The path of the file; "" = none. */
    readonly path?: string | undefined
  } | undefined
  /** The authenticator and the rule source "postgres": users and rules in a PostgreSQL database, by default in the tables mqtt_user and mqtt_acl. The queries may have these placeholders, with or without quotes: %u user name, %c client id, %a address, %P password, %C common name and %d subject of the certificate. acl_query does not have %P and %d. Each is a parameter of the statement. %% is a percent sign. */
  readonly auth_postgres?: {
    /** The address of the PostgreSQL database. "postgres://user@host:5432/database", or "…?host=/run/postgresql" for a socket file. */
    readonly url?: string | undefined
    /** The password of the user in the URL: a text, or "file://PATH" for a file with it. It does not appear in logs or dumps. */
    readonly password?: string | undefined
    /** Whether the connection must use TLS. */
    readonly tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: the broker accepts any certificate of the server, so it cannot detect a false server. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that signed the server's certificate; "" = the system's. This file and a client certificate turn on TLS. The PEM files are read again for each connection. */
    readonly ca?: string | undefined
    /** A PEM file with a client certificate, if the server requires one. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the client certificate. */
    readonly key?: string | undefined
    /** Time limit from a request to its response, including connecting, "100ms" to "1m". */
    readonly timeout?: string | 0 | undefined
    /** Number of connections, 1 to 256. The authenticator and the rule source have this number each. */
    readonly pool_size?: number | undefined
    /** Requests that may wait for a connection, 0 to 1,000,000. Fewer logins wait if they could not be served in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_waiting?: number | undefined
    /** After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. 0 to 1,000; 0 = never. */
    readonly breaker_failures?: number | undefined
    /** Length of the pause after failures, "100ms" to "10m". Then one request tests whether the server is back. */
    readonly breaker_rest?: string | 0 | undefined
    /** The query for the password of a user. Returns the column password, and salt if password_hash needs it. It may also return username, to use the database's spelling: the database may accept "BOB" for "bob", but access rules do not. If there is no row, the next authenticator is asked. */
    readonly auth_query?: string | undefined
    /** The format of the stored password: "plain", "md5", "sha", "sha256" or "sha512" (hexadecimal). With a column salt, before or after the password: "salt,sha256" or "sha256,salt", or "pbkdf2,sha256,ITERATIONS,BYTES". In "bcrypt" and "passwd" (any hash of a password file, also those of mosquitto-go-auth) the salt is part of the hash. "in_query": auth_query compares the password itself, with %P, and returns no row for a wrong one. */
    readonly password_hash?: string | undefined
    /** The column of the password query with the client's tenant; "" = none. A client is rejected if the column is missing or empty, or if the rows name several tenants. */
    readonly tenant_column?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The query that tells whether a client is a superuser. Sent after the correct password. A client is a superuser if the first column is 1 or true, and no rule applies to it. "" = no query. */
    readonly super_query?: string | undefined
    /** The query for the access rules of a client. For { type = "postgres" } in authorization.sources. Sent when a client first publishes or subscribes, and after each acl_refresh. Returns allow (1, 0), ipaddr, username ("$all" means everyone), clientid, access (1 subscribe, 2 publish, 3 both) and topic ("eq a/#" means exactly this text). "" = this query: select allow, ipaddr, username, clientid, access, topic from mqtt_acl where ipaddr = '%a' or username = '%u' or username = '$all' or clientid = '%c' order by id The first matching row decides. */
    readonly acl_query?: string | undefined
    /** Access rules that one client may have, 1 to 100,000. If a client has more, acl_on_failure applies. */
    readonly max_rules?: number | undefined
    /** What happens if a client's access rules cannot be read: "deny" (everything is denied until they can be read) or "ignore" (the next source is asked). */
    readonly acl_on_failure?: "deny" | "ignore" | undefined
    /** Time between two readings of a connected client's access rules, "1s" to "30d", or "never". SIGHUP reads them too. The broker withholds the subscriptions that they deny. If the reading fails, the old rules stay in force. */
    readonly acl_refresh?: string | 0 | undefined
  } | undefined
  /** The authenticator and the rule source "mysql": the same as [auth_postgres], for MySQL and MariaDB. */
  readonly auth_mysql?: {
    /** The address of the MySQL database. "mysql://user@host:3306/database", or "…?socket=/run/mysqld/mysqld.sock" for a socket file. */
    readonly url?: string | undefined
    /** The password of the user in the URL: a text, or "file://PATH" for a file with it. It does not appear in logs or dumps. */
    readonly password?: string | undefined
    /** Whether the connection must use TLS. */
    readonly tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: the broker accepts any certificate of the server, so it cannot detect a false server. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that signed the server's certificate; "" = the system's. This file and a client certificate turn on TLS. The PEM files are read again for each connection. */
    readonly ca?: string | undefined
    /** A PEM file with a client certificate, if the server requires one. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the client certificate. */
    readonly key?: string | undefined
    /** Time limit from a request to its response, including connecting, "100ms" to "1m". */
    readonly timeout?: string | 0 | undefined
    /** Number of connections, 1 to 256. The authenticator and the rule source have this number each. */
    readonly pool_size?: number | undefined
    /** Requests that may wait for a connection, 0 to 1,000,000. Fewer logins wait if they could not be served in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_waiting?: number | undefined
    /** After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. 0 to 1,000; 0 = never. */
    readonly breaker_failures?: number | undefined
    /** Length of the pause after failures, "100ms" to "10m". Then one request tests whether the server is back. */
    readonly breaker_rest?: string | 0 | undefined
    /** The query for the password of a user. Returns the column password, and salt if password_hash needs it. It may also return username, to use the database's spelling: the database may accept "BOB" for "bob", but access rules do not. If there is no row, the next authenticator is asked. */
    readonly auth_query?: string | undefined
    /** The format of the stored password: "plain", "md5", "sha", "sha256" or "sha512" (hexadecimal). With a column salt, before or after the password: "salt,sha256" or "sha256,salt", or "pbkdf2,sha256,ITERATIONS,BYTES". In "bcrypt" and "passwd" (any hash of a password file, also those of mosquitto-go-auth) the salt is part of the hash. "in_query": auth_query compares the password itself, with %P, and returns no row for a wrong one. */
    readonly password_hash?: string | undefined
    /** The column of the password query with the client's tenant; "" = none. A client is rejected if the column is missing or empty, or if the rows name several tenants. */
    readonly tenant_column?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The query that tells whether a client is a superuser. Sent after the correct password. A client is a superuser if the first column is 1 or true, and no rule applies to it. "" = no query. */
    readonly super_query?: string | undefined
    /** The query for the access rules of a client. For { type = "mysql" } in authorization.sources. Sent when a client first publishes or subscribes, and after each acl_refresh. Returns allow (1, 0), ipaddr, username ("$all" means everyone), clientid, access (1 subscribe, 2 publish, 3 both) and topic ("eq a/#" means exactly this text). "" = this query: select allow, ipaddr, username, clientid, access, topic from mqtt_acl where ipaddr = '%a' or username = '%u' or username = '$all' or clientid = '%c' order by id The first matching row decides. */
    readonly acl_query?: string | undefined
    /** Access rules that one client may have, 1 to 100,000. If a client has more, acl_on_failure applies. */
    readonly max_rules?: number | undefined
    /** What happens if a client's access rules cannot be read: "deny" (everything is denied until they can be read) or "ignore" (the next source is asked). */
    readonly acl_on_failure?: "deny" | "ignore" | undefined
    /** Time between two readings of a connected client's access rules, "1s" to "30d", or "never". SIGHUP reads them too. The broker withholds the subscriptions that they deny. If the reading fails, the old rules stay in force. */
    readonly acl_refresh?: string | 0 | undefined
  } | undefined
  /** The authenticator and the rule source "redis": users and rules in Redis or Valkey, under the keys of the Erlang emqttd. The commands may have %u, %c, %a, %C and %d as in [auth_postgres]. Each is one argument. */
  readonly auth_redis?: {
    /** The address of the Redis server. "redis://user@host:6379/0", "rediss://…" with TLS, or "…?socket=/run/redis.sock" for a socket file. */
    readonly url?: string | undefined
    /** The password of the user in the URL: a text, or "file://PATH" for a file with it. It does not appear in logs or dumps. */
    readonly password?: string | undefined
    /** Whether the connection must use TLS. */
    readonly tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: the broker accepts any certificate of the server, so it cannot detect a false server. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that signed the server's certificate; "" = the system's. This file and a client certificate turn on TLS. The PEM files are read again for each connection. */
    readonly ca?: string | undefined
    /** A PEM file with a client certificate, if the server requires one. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the client certificate. */
    readonly key?: string | undefined
    /** Time limit from a request to its response, including connecting, "100ms" to "1m". */
    readonly timeout?: string | 0 | undefined
    /** Number of connections, 1 to 256. The authenticator and the rule source have this number each. */
    readonly pool_size?: number | undefined
    /** Requests that may wait for a connection, 0 to 1,000,000. Fewer logins wait if they could not be served in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_waiting?: number | undefined
    /** After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. 0 to 1,000; 0 = never. */
    readonly breaker_failures?: number | undefined
    /** Length of the pause after failures, "100ms" to "10m". Then one request tests whether the server is back. */
    readonly breaker_rest?: string | 0 | undefined
    /** Returns the password, or a list with password and salt. If the response is empty, the next authenticator is asked. */
    readonly auth_cmd?: string | undefined
    /** The format of the stored password: as in [auth_postgres]. For "salt,sha256" and similar formats use "HMGET mqtt_user:%u password salt". */
    readonly password_hash?: string | undefined
    /** The command for the client's tenant. For example "HGET mqtt_user:%u tenant"; "" = none. A client is rejected if the response names no tenant or several. */
    readonly tenant_cmd?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The command that tells whether a client is a superuser. Sent after the correct password. 1 = the client is a superuser. "" = no request. */
    readonly super_cmd?: string | undefined
    /** The command for the access rules of a client. For { type = "redis" } in authorization.sources. Sent when a client first publishes or subscribes, and after each acl_refresh. Returns a hash of topics, each with 1 (subscribe), 2 (publish) or 3 (both). */
    readonly acl_cmd?: string | undefined
    /** Access rules that one client may have, 1 to 100,000. If a client has more, acl_on_failure applies. */
    readonly max_rules?: number | undefined
    /** What happens if a client's access rules cannot be read: "deny" (everything is denied until they can be read) or "ignore" (the next source is asked). */
    readonly acl_on_failure?: "deny" | "ignore" | undefined
    /** Time between two readings of a connected client's access rules, "1s" to "30d", or "never". SIGHUP reads them too. The broker withholds the subscriptions that they deny. If the reading fails, the old rules stay in force. */
    readonly acl_refresh?: string | 0 | undefined
  } | undefined
  /** The authenticator "ldap": the broker checks a password by logging in to the directory with it. dn and search_filter may have %u, %c, %a, %C and %d. Each is escaped, so it can only be a value. */
  readonly auth_ldap?: {
    /** The address of the LDAP server. "ldap://host:389", "ldaps://host:636", or "ldapi://%2Frun%2Fslapd%2Fldapi" for a socket file. */
    readonly url?: string | undefined
    /** The password of the entry for searches: that of bind_dn, or "file://PATH" for a file with it. It does not appear in logs or dumps. */
    readonly password?: string | undefined
    /** Whether the connection must use TLS (StartTLS) on ldap:// and ldapi://. */
    readonly start_tls?: boolean | undefined
    /** Whether the broker checks the certificate of the server. false: the broker accepts any certificate of the server, so it cannot detect a false server. */
    readonly tls_verify?: boolean | undefined
    /** A PEM file with the CAs that signed the server's certificate; "" = the system's. This file and a client certificate turn on TLS. The PEM files are read again for each connection. */
    readonly ca?: string | undefined
    /** A PEM file with a client certificate, if the server requires one. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the client certificate. */
    readonly key?: string | undefined
    /** Time limit from a request to its response, including connecting, "100ms" to "1m". */
    readonly timeout?: string | 0 | undefined
    /** Number of connections, 1 to 256. */
    readonly pool_size?: number | undefined
    /** Requests that may wait for a connection, 0 to 1,000,000. Fewer logins wait if they could not be served in time. A further client gets CONNACK 0x89 Server busy (3.x: 3). */
    readonly max_waiting?: number | undefined
    /** After this number of failures in a row, the broker pauses: it sends no requests for breaker_rest. 0 to 1,000; 0 = never. */
    readonly breaker_failures?: number | undefined
    /** Length of the pause after failures, "100ms" to "10m". Then one request tests whether the server is back. */
    readonly breaker_rest?: string | 0 | undefined
    /** The entry whose password is checked, such as "uid=%u,ou=people,dc=example,dc=org". "" = the broker searches for the entry. If dn is set, the broker cannot distinguish an unknown name from a wrong password, so it asks no further authenticator. */
    readonly dn?: string | undefined
    /** The search begins at this entry and includes all entries below it. */
    readonly search_base?: string | undefined
    /** The filter for the client's entry. If no entry matches, the next authenticator is asked. If two match, the client is rejected. */
    readonly search_filter?: string | undefined
    /** The entry that the broker uses to search; "" = it searches anonymously. */
    readonly bind_dn?: string | undefined
    /** The attribute of the found entry that becomes the user name. The directory may accept "BOB" for "bob", but access rules do not. "" = the attribute that search_filter compares with %u. */
    readonly user_name_attribute?: string | undefined
    /** The attribute of the user's entry with its tenant, such as "o"; "" = none. A client is rejected if it has no value or several. Choose one that users cannot change. */
    readonly tenant_attribute?: string | undefined
    /** The tenants that these logins may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". Empty = "*" and "(none)" (docs/reference/tenants.md#access-across-tenants). */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The entry of a group (member, uniqueMember) whose members are superusers. "" = none. */
    readonly super_group?: string | undefined
  } | undefined
  /** Single sign-on: people log in to the dashboard and the API through an OpenID Connect provider. */
  readonly sso?: {
    /** The URL of the provider, exactly as its tokens name it. "" = no single sign-on. The limits of [outbound] apply to the endpoints that it names at other origins. */
    readonly issuer?: string | undefined
    /** The ID of the dashboard's client at the provider. */
    readonly client_id?: string | undefined
    /** The secret of that client. It can be file://PATH. "" = a public client. */
    readonly client_secret?: string | undefined
    /** A PEM file with the CAs of the provider. "" = those of the system. */
    readonly ca?: string | undefined
    /** The groups or roles whose members are administrators. Somebody who is in no list cannot log in. */
    readonly administrators?: ReadonlyArray<string> | undefined
    /** The groups or roles whose members are viewers. Once there has been a tenant, each also needs an entry in allowed_tenants. */
    readonly viewers?: ReadonlyArray<string> | undefined
    /** The groups or roles of sso.viewers whose members may see all tenants. Write each as "(operator)=GROUP". Never name one that customers have. */
    readonly allowed_tenants?: ReadonlyArray<string> | undefined
    /** The groups or roles whose members manage one tenant. Write each as "TENANT=GROUP". sso.administrators and sso.allowed_tenants take precedence. Somebody who is in the groups of several tenants cannot log in. */
    readonly tenant_administrators?: ReadonlyArray<string> | undefined
    /** The groups or roles whose members are viewers of one tenant. Write each as "TENANT=GROUP". */
    readonly tenant_viewers?: ReadonlyArray<string> | undefined
    /** The claims that list the groups or roles of a person. Each is a name or a dotted path. The broker looks in the ID token and in the access token. */
    readonly claim_roles?: ReadonlyArray<string> | undefined
    /** The claim that names a person in the audit log. "" = the first of "preferred_username", "email" and "sub". */
    readonly claim_name?: string | undefined
    /** The scopes that a login asks for besides openid. Some providers give a refresh token only for "offline_access". */
    readonly scopes?: ReadonlyArray<string> | undefined
    /** Time after which the broker asks the provider about a person again, "1s" to "8h". A login stops working if the provider has not confirmed it for three times as long. */
    readonly recheck?: string | 0 | undefined
    /** Whether browsers may also log in with a local account or an API key. The link of `emqttd ctl dashboard` always works. */
    readonly local_logins?: boolean | undefined
    /** The audience that an access token needs for the API. "" = the API accepts no tokens of the provider. */
    readonly audience?: string | undefined
    /** The ID of a public client with the device flow, for the command line. `emqttd ctl login` uses it, and the API accepts its tokens. "" = none. */
    readonly ctl_client_id?: string | undefined
    /** The IDs of further clients whose access tokens the API accepts. */
    readonly api_clients?: ReadonlyArray<string> | undefined
  } | undefined
  readonly authorization?: {
    /** Where the broker finds access rules, in the order in which it asks them. The first source with a matching access rule decides. "default" protects $SYS, and leaves all other topics to the next source. "built_in" has the access rules of `emqttd ctl acl` and the dashboard. A file needs a path, as in { type = "mosquitto", path = "/etc/emqttd/acl" }. The types of files are "toml" (docs/reference/access-rules.md), "mosquitto" (its acl_file), "dynamic_security" (the roles in its dynamic-security.json) and "acl_config" (acl.config of the Erlang emqttd). "inline" takes the lines of an acl.config in the list "rules". For example: sources = [{ type = "toml", path = "/etc/emqttd/rules.toml" }, { type = "default" }] In an environment variable, write "toml:/etc/emqttd/rules.toml, default". "jwt" takes access rules from the client's token or from the response of an HTTP service. The broker asks it first if it is not in the list. "http", "postgres", "mysql" and "redis" ask the server of their own table, such as [auth_postgres]. If a file has errors at the start, the broker lists them with their lines and exits with code 78. A file without access rules is an error too. A reload reads the files again, and keeps the old access rules if a file has errors. New access rules apply from the next packet on, also to connected clients. Topics in access rules do not include the mount point of a listener. */
    readonly sources?: ReadonlyArray<{ readonly type: "default" | "inline" | "acl_config" | "mosquitto" | "dynamic_security" | "toml" | "built_in" | "jwt" | "http" | "postgres" | "mysql" | "redis"; readonly path?: string }> | undefined
    /** What the broker decides if no access rule matches: "allow" or "deny". The broker refuses "deny" together with a file that has an access rule which allows everything, because it would deny nothing. */
    readonly no_match?: "allow" | "deny" | undefined
    /** The reaction to a denied PUBLISH. "ignore": the message is neither delivered nor retained. MQTT 5 clients get PUBACK or PUBREC 0x87 Not authorized with QoS 1 and 2, and 3.x clients get their usual acknowledgement. "disconnect": the client is disconnected (MQTT 5: DISCONNECT 0x87). A denied SUBSCRIBE gets 0x87 (3.1.1: 0x80) for that filter. A denied will is not published. */
    readonly deny_action?: "ignore" | "disconnect" | undefined
    /** What happens to a connected client when a change of the access rules denies one of its subscriptions. "withhold": it keeps the subscription, and gets no denied message while the denial lasts. MQTT has no way to tell it. "disconnect": it is also disconnected (MQTT 5: DISCONNECT 0x87 Not authorized). "unsubscribe" is another name for "withhold". */
    readonly when_revoked?: "withhold" | "disconnect" | undefined
    /** Whether a client that may not read a topic is also denied each filter that matches it. If "a/b" is denied, "a/+" and "#" are denied too. false: as in the Erlang emqttd, the client can still read "a/b" through such a wider filter. */
    readonly deny_covers?: boolean | undefined
    /** The number of access rules that the store may have: the limit for `emqttd ctl acl add`, 0 to 1,000,000. */
    readonly max_built_in_rules?: number | undefined
    /** Topics for which a connection remembers the decision, 0 to 65,536. About 100 bytes each. */
    readonly cache_size?: number | undefined
    /** How long a connection keeps a response of the HTTP source, "0s" to "1d". A reload deletes these responses. */
    readonly cache_ttl?: string | 0 | undefined
  } | undefined
  /** How fast clients may connect and publish. SIGHUP also changes these limits for connected clients. */
  readonly limits?: {
    /** How many messages one connection may publish per second, 0 to 10,000,000; 0 = no limit. limits.when_exceeded decides what happens to a faster client. */
    readonly message_rate?: number | undefined
    /** Packets that a client may send at once after a pause, 0 to 10,000,000. 0 = those of one second. The broker always allows at least a fifth of message_rate. */
    readonly message_burst?: number | undefined
    /** Bytes of PUBLISH packets per second of one connection, "0B" to "1GiB"; "0B" = no limit. A single packet may be larger, but then the client has to wait longer before the next one. */
    readonly byte_rate?: string | number | undefined
    /** Bytes that a client may send at once after a pause, "0B" to "1GiB". "0B" = those of one second. */
    readonly byte_burst?: string | number | undefined
    /** What happens to a client that sends faster than its rate. "slow": the broker stops reading from the client until the client is within its rate again. TCP slows the client down, no message is lost, and its keep alive does not expire. "refuse": the broker drops messages above the rate: it neither delivers nor retains them. MQTT 5 clients get PUBACK or PUBREC 0x97 Quota exceeded with QoS 1 and 2. 3.x clients cannot be told, so with QoS 1 and 2 they are disconnected. "disconnect": DISCONNECT 0x97 (3.x: closed). */
    readonly when_exceeded?: "slow" | "refuse" | "disconnect" | undefined
    /** New connections per second from one address (IPv6: from one /64 network) on all listeners together, 0 to 1,000,000; 0 = no limit. Above it: CONNACK 0x9F Connection rate exceeded (3.x: 3). With TLS the connection is closed before the handshake. A load balancer without PROXY protocol counts as one address. */
    readonly connection_rate_per_address?: number | undefined
    /** Connections that an address may open at once after a pause, 0 to 1,000,000. 0 = those of one second. */
    readonly connection_burst_per_address?: number | undefined
    /** Addresses whose rate is remembered, 16 to 10,000,000, about 200 bytes each. Above it the address that was inactive longest is forgotten. */
    readonly tracked_addresses?: number | undefined
  } | undefined
  /** Limits for each owner: a verified user name, an API key, or else an address (docs/reference/limits.md). 0 = no quota. Workers split subscriptions, queued_bytes, delayed_messages and both rates equally. A lower quota deletes nothing. */
  readonly quotas?: {
    /** MQTT connections of one owner, 0 to 100,000,000, in the whole cluster. Above it: CONNACK 0x97 (3.x: 3). */
    readonly connections?: number | undefined
    /** Sessions with and without a connected client, 0 to 100,000,000, in the whole cluster. Above it: CONNACK 0x97 (3.x: 3). */
    readonly sessions?: number | undefined
    /** Subscriptions of one owner, 0 to 100,000,000, on each node. A long or deep filter counts as several. Above it: SUBACK 0x97 (3.1.1: 0x80). */
    readonly subscriptions?: number | undefined
    /** The size of the messages that wait for the owner's sessions, in memory or on disk, "0B" to "16TiB", on each node. */
    readonly queued_bytes?: string | number | undefined
    /** Retained messages of one owner, 0 to 100,000,000, on each node. */
    readonly retained_messages?: number | undefined
    /** The size of the retained messages, "0B" to "16TiB", on each node. */
    readonly retained_bytes?: string | number | undefined
    /** Delayed messages that wait, 0 to 100,000,000, on each node. */
    readonly delayed_messages?: number | undefined
    /** Messages per second that the owner publishes, over MQTT and HTTP together, 0 to 100,000,000, on each node. */
    readonly message_rate?: number | undefined
    /** Bytes per second that the owner publishes, over MQTT and HTTP together, "0B" to "16TiB", on each node. Topics and properties count too. */
    readonly byte_rate?: string | number | undefined
    /** Networks whose clients have no quotas, as in ["127.0.0.1", "10.0.0.0/8"]. Only for clients without a verified user name. An IPv6 address stands for its /64. */
    readonly exempt_addresses?: ReadonlyArray<string> | undefined
    /** The API keys that have no quotas. The key of a tenant is never exempt. */
    readonly exempt_keys?: ReadonlyArray<string> | undefined
    /** The MQTT listeners whose clients have no quotas, from their next connection. Tenants and the users in quotas.users keep theirs. */
    readonly exempt_listeners?: ReadonlyArray<string> | undefined
    /** One table for each user with other quotas. */
    readonly users?: ReadonlyArray<{
      /** The name of the user. Required. The table applies only to clients whose name an authenticator has verified. */
      readonly name?: string | undefined
      /** Whether this user is exempt from the default quotas. The values in this table still apply. */
      readonly exempt?: boolean | undefined
      /** The quota of this user: it replaces quotas.connections. 0 = no quota. */
      readonly connections?: string | number | undefined
      /** The quota of this user: it replaces quotas.sessions. 0 = no quota. */
      readonly sessions?: string | number | undefined
      /** The quota of this user: it replaces quotas.subscriptions. 0 = no quota. */
      readonly subscriptions?: string | number | undefined
      /** The quota of this user: it replaces quotas.queued_bytes. 0 = no quota. */
      readonly queued_bytes?: string | number | undefined
      /** The quota of this user: it replaces quotas.retained_messages. 0 = no quota. */
      readonly retained_messages?: string | number | undefined
      /** The quota of this user: it replaces quotas.retained_bytes. 0 = no quota. */
      readonly retained_bytes?: string | number | undefined
      /** The quota of this user: it replaces quotas.delayed_messages. 0 = no quota. */
      readonly delayed_messages?: string | number | undefined
      /** The quota of this user: it replaces quotas.message_rate. 0 = no quota. */
      readonly message_rate?: string | number | undefined
      /** The quota of this user: it replaces quotas.byte_rate. 0 = no quota. */
      readonly byte_rate?: string | number | undefined
    }> | undefined
  } | undefined
  /** The default quotas of each tenant, for all its clients and keys together (docs/reference/tenants.md). "default" takes the value of [quotas]. A tenant's own quotas replace them. */
  readonly tenant_quotas?: {
    /** The quota of each tenant: it replaces quotas.connections. 0 = no quota. */
    readonly connections?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.sessions. 0 = no quota. */
    readonly sessions?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.subscriptions. 0 = no quota. */
    readonly subscriptions?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.queued_bytes. 0 = no quota. */
    readonly queued_bytes?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.retained_messages. 0 = no quota. */
    readonly retained_messages?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.retained_bytes. 0 = no quota. */
    readonly retained_bytes?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.delayed_messages. 0 = no quota. */
    readonly delayed_messages?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.message_rate. 0 = no quota. */
    readonly message_rate?: string | number | undefined
    /** The quota of each tenant: it replaces quotas.byte_rate. 0 = no quota. */
    readonly byte_rate?: string | number | undefined
  } | undefined
  /** Banned clients: `emqttd ctl bans add|remove|list`. Bans are kept in the store. */
  readonly bans?: {
    /** The number of bans that the broker keeps, 0 to 10,000,000, about 500 bytes each. Above it a new ban is rejected. */
    readonly max_bans?: number | undefined
    /** Whether a new ban also disconnects connected clients (MQTT 5: DISCONNECT 0x98 Administrative action). false: it applies from their next CONNECT, which gets 0x8A Banned (3.x: 5). */
    readonly drop_connected?: boolean | undefined
    /** The number of disconnects after which a client id is banned. A client id is banned for flapping_ban after this number of disconnects within flapping_window, 0 to 100,000; 0 = off. 15 is a good value unless many clients reconnect all the time. The ban applies to every client that uses the same client id. */
    readonly flapping_disconnects?: number | undefined
    /** The time in which disconnects are counted, "1s" to "1d". */
    readonly flapping_window?: string | 0 | undefined
    /** How long a flapping client stays banned, "1s" to "3650d". */
    readonly flapping_ban?: string | 0 | undefined
    /** Client ids whose disconnects are counted, 16 to 10,000,000, about 200 bytes each. Above it the one with the oldest disconnect is forgotten. */
    readonly flapping_tracked?: number | undefined
  } | undefined
  readonly connection?: {
    /** Time limit from the accepted socket to a complete CONNECT, "100ms" to "10m". After it the socket is closed. Each 1,000 bytes that arrive add one second. Raise it for satellite links. */
    readonly connect_timeout?: string | 0 | undefined
    /** The largest packet that a client may send. The broker disconnects a client that sends a larger one. Each client can make the broker hold this amount of memory. The range is 128 bytes to 268,435,460 bytes, which is MQTT's own limit. MQTT 5 clients are told the value. A larger packet gets DISCONNECT 0x95 Packet too large (3.x: closed) as soon as its header is read. In a cluster and with workers, cluster.max_frame must be larger, and the default is 256 KiB less than cluster.max_frame. */
    readonly max_packet_size?: string | number | undefined
    /** The largest CONNECT, 128 bytes to 268,435,460 bytes, and at most max_packet_size. While authentication is slow, unknown clients can use this amount of memory times overload.max_handshakes. A client with a larger CONNECT is disconnected as soon as its header is read, and the log has a line. Raise it if wills and passwords of 64 KiB each are needed. */
    readonly max_connect_size?: string | number | undefined
    /** Length of a client id in bytes, 23 to 65,535. A longer one gets CONNACK 0x85 Client Identifier not valid (3.x: 2). */
    readonly max_client_id_length?: number | undefined
    /** A client that is silent for its Keep Alive times this factor (90 s for 60 s and 1.5) gets DISCONNECT 0x8D Keep Alive timeout (3.x: closed), and its will is published. 1 to 10; MQTT specifies 1.5. A client is not silent while a large packet arrives from it with at least 100 bytes a second, or while it reads a backlog of messages. */
    readonly keep_alive_multiplier?: number | undefined
    /** The longest Keep Alive in seconds, 0 to 65,535; 0 = any. It replaces a longer or missing Keep Alive. MQTT 5 clients are told (Server Keep Alive); 3.x clients cannot be told, but the value applies to them too: they are disconnected if they are silent for longer than it allows. Set it to find dead connections behind NAT sooner. */
    readonly max_keep_alive?: number | undefined
    /** Levels of a topic name or filter, 1 to 1,024; "a/b/c" has three. A deeper one gets DISCONNECT 0x90 Topic Name invalid for a PUBLISH, or SUBACK 0x8F Topic Filter invalid (3.1.1: 0x80) for a subscription. */
    readonly max_topic_levels?: number | undefined
    /** Length of a topic name or filter in bytes, 1 to 65,535 (MQTT's own limit). A longer one gets the same responses as with max_topic_levels. */
    readonly max_topic_length?: number | undefined
    /** Whether the broker refuses control characters, such as a tab, and Unicode noncharacters in topic names, properties of messages and client ids. Strict subscribers disconnect at them. The publisher gets DISCONNECT 0x90 Topic Name invalid, or 0x81 for a property (3.x: closed). Subscribers do not get retained messages that have them. */
    readonly refuse_control_characters?: boolean | undefined
    /** Topic aliases that an MQTT 5 client may set, -1 to 65,535. 0 = none. -1 = automatic: 64 are accepted, but not offered to a client with a persistent session, because Paho for Java repeats messages with the aliases of its old connection. Any other value is offered to all clients. A higher alias gets DISCONNECT 0x94 Topic Alias invalid. Raise it for gateways that publish to many long topics. Each alias in use needs about 100 bytes. */
    readonly topic_alias_maximum?: number | undefined
    /** Topic aliases that the broker uses for messages to a client, 0 to 65,535, but never more than the client allows. 0 = none. */
    readonly outgoing_topic_alias_maximum?: number | undefined
    /** Unfinished QoS 1 and 2 messages that an MQTT 5 client may have sent, 0 to 65,535, and at most session.max_awaiting_pubrel. The client is told this value. A client that sends more gets DISCONNECT 0x93 Receive Maximum exceeded. 0 = automatic: the client is told 100, and may exceed that up to session.max_awaiting_pubrel, as Paho for Python does after a reconnect. Raise it for bridges that publish with QoS 2 over slow links. */
    readonly receive_maximum?: number | undefined
    /** Bytes that may wait in the socket of a slow client, "0B" to "1GiB". Above it QoS 0 messages for this client are dropped and counted, and QoS 1 and 2 messages stay in its queue. Slow clients can use this amount of memory each. "0B" = automatic: above 1 MiB, messages of any QoS wait in the queue. */
    readonly write_high_watermark?: string | number | undefined
    /** Bytes received from a client and not yet handled, "1KiB" to "16MiB". At this limit, the broker stops reading from the client, which then has to wait. Up to 256 KiB more may arrive within one turn, and one read may bring 512 KiB. */
    readonly mailbox_size?: string | number | undefined
    /** Another server for MQTT 5 clients: "host:port". They get it when this node shuts down (Server Reference of DISCONNECT) or is overloaded (of CONNACK, see overload.redirect). "" = none. */
    readonly server_reference?: string | undefined
    /** The start of the reply topics for MQTT 5 clients that request Response Information. "" = none. */
    readonly response_information?: string | undefined
    /** Whether clients may retain messages. MQTT 5 clients are told. With false, a retained PUBLISH or will gets 0x9A Retain not supported (3.x: closed). */
    readonly retain_available?: boolean | undefined
    /** Whether subscriptions may have the wildcards + and #. MQTT 5 clients are told. With false, such a filter gets SUBACK 0xA2 Wildcard Subscriptions not supported (3.1.1: 0x80). */
    readonly wildcard_available?: boolean | undefined
    /** Whether clients may share subscriptions, as in "$share/group/filter". MQTT 5 clients are told. With false, such a filter gets SUBACK 0x9E Shared Subscriptions not supported (3.1.1: 0x80). */
    readonly shared_available?: boolean | undefined
    /** The highest QoS that clients may use: 0, 1 or 2. MQTT 5 clients are told. A PUBLISH or will above it gets 0x9B QoS not supported (3.x: closed). Subscriptions are granted at most this QoS. */
    readonly maximum_qos?: 0 | 1 | 2 | undefined
  } | undefined
  readonly session?: {
    /** How long the broker keeps the session of an offline MQTT 3.1 or 3.1.1 client, "1s" to "3650d" or "never". After this time it deletes the client's subscriptions and queued messages. Only clients that connect with clean session 0 have such a session. session.max_expiry also limits this time. MQTT 5 clients choose the time themselves. A new value applies to existing sessions too: after you lower it to "7d", those of offline clients have at most 7 more days. */
    readonly persistent_expiry?: string | 0 | undefined
    /** The longest time for which the broker keeps the session of an offline client, "0s" to "3650d" or "never" for no limit. An MQTT 5 client that requests a longer Session Expiry Interval gets this value. */
    readonly max_expiry?: string | 0 | undefined
    /** How many QoS 1 and 2 messages the broker sends to one client before it waits for an acknowledgement, 0 to 65,535; 0 = automatic. Further messages wait in the queue. Raise it for a fast client on a link with a long round trip. A client gets at most this many messages for each round trip, and never more than its own Receive Maximum. With 0, the broker uses the Receive Maximum of an MQTT 5 client, up to 1,024. It uses 32 for MQTT 3 clients, and for clients that send no Receive Maximum or 65,535. It raises those 32 up to 1,024 for a client that pauses and then acknowledges all messages at once, as a collector does after it has written a batch. */
    readonly max_inflight?: number | undefined
    /** QoS 2 messages of one connection between PUBREC and PUBREL, 1 to 65,535. The default allows all. With a lower value, a client that exceeds it is disconnected (MQTT 5: 0x93 Receive Maximum exceeded). connection.receive_maximum cannot be higher than this. Exchanges of earlier connections do not count. If a session has more than this at a reconnect, the broker forgets and counts those that its last connection left untouched. */
    readonly max_awaiting_pubrel?: number | undefined
    /** When a connection has reached that limit, the broker drops those of its QoS 2 exchanges that have waited for PUBREL longer than this time, "1s" to "1d". Each is counted. Short values weaken "exactly once" for clients that repeat late. */
    readonly await_pubrel_timeout?: string | 0 | undefined
    /** The time after which an unacknowledged message is sent again. "0s": an unacknowledged message is sent again only when its client reconnects, as MQTT 5 requires. "1s" to "1h": 3.1 and 3.1.1 clients get it again on the same connection after this time. Use this only for old clients that lose messages. */
    readonly retry_interval?: string | 0 | undefined
    /** Subscriptions of one session, 1 to 1,000,000. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80). */
    readonly max_subscriptions?: number | undefined
    /** Sessions with and without a connected client, 0 to 100,000,000, on this node. 0 = as many as fit into the memory that node.memory_high_watermark allows, with 9 KiB each beyond the first 64 MiB, and at least 1,000. At this limit, a client that needs a new session gets CONNACK 0x97 Quota exceeded (3.x: 3). Other owners have a reserve of 10% if one takes all (docs/reference/limits.md). */
    readonly max_sessions?: number | undefined
    /** Messages on their way from publishers to one session's queue, 512 to 1,048,576. At this number the session runs before any other publisher. If over 500,000 arrive at once, and over twice this number, the broker refuses the publishers of further ones. It drops and counts those that it cannot refuse, such as messages with QoS 0. */
    readonly mailbox_capacity?: number | undefined
  } | undefined
  readonly queue?: {
    /** How many messages may wait for one offline or slow client, 0 to 10,000,000. At the limit, the broker drops a message as queue.when_full says, and counts it. 0 = automatic, which stores up to 1,000,000 messages with QoS 1 and 2 for a persistent session or a shared group. Messages in flight do not count. With 0, a queue holds 1,000 messages with QoS 0 or for a clean session. While the client is connected, and for 5 minutes after that, it may instead hold 256 MiB of them. If the disk runs short, a session above its share of the store's budget loses its oldest messages (docs/reference/limits.md). */
    readonly capacity?: number | undefined
    /** How many bytes of messages may wait for one client, "64KiB" to "1TiB", in memory and on disk together. At the limit, the broker drops a message as queue.when_full says, and counts it. A single message always fits. */
    readonly max_bytes?: string | number | undefined
    /** Which message is dropped when a queue is full. "drop_oldest_qos0_first" drops the oldest QoS 0 message, or the oldest of all if there is none. "drop_oldest" drops the oldest message of any QoS. "drop_newest" drops the new message, for clients that need the start of a history. With "drop_oldest_qos0_first", a shared group drops no message with QoS 1 or 2. The broker refuses its publisher instead. */
    readonly when_full?: "drop_oldest_qos0_first" | "drop_oldest" | "drop_newest" | undefined
    /** Whether the broker queues QoS 0 messages for offline clients. With false, it queues only messages with QoS 1 and 2 for them. */
    readonly store_qos0?: boolean | undefined
    /** Topic filters for which a queue keeps only the latest message of each topic, such as ["devices/+/setpoint"]. A newer message replaces the one that waits for a session, a shared group or a bridge. A message in flight stays, and one with QoS 0 never replaces one with QoS 1 or 2. The filters see the whole topic, with the mount point of a listener or a tenant. A new filter also applies to the messages that wait already (docs/reference/limits.md). */
    readonly latest_only?: ReadonlyArray<string> | undefined
    /** Memory for the waiting messages of all sessions together, "0B" to "1TiB". "0B" = a third of the memory that node.memory_high_watermark allows. A message counts once, however many sessions wait for it, plus 200 bytes for each of them. At this limit, the largest sessions of the largest owners leave their messages on disk and pause. If that is not enough, they drop messages according to when_full, and every drop is counted. Packets that clients have not read yet may take half of this size, and so may incomplete incoming packets (docs/reference/limits.md). */
    readonly max_memory?: string | number | undefined
  } | undefined
  readonly shared?: {
    /** How the broker chooses the member of a shared subscription for a message: "round_robin", "random", "sticky" (the same member as long as it is connected), "hash_clientid" (by publisher), "hash_topic" (by topic, which keeps the messages of a topic in order) or "local" (members on this node first). */
    readonly strategy?: "random" | "round_robin" | "sticky" | "hash_clientid" | "hash_topic" | "local" | undefined
    /** One table for each shared group whose jobs get a timeout, a delivery limit or a dead-letter topic (docs/guides/job-queue.md). The first table whose name matches applies. */
    readonly groups?: ReadonlyArray<{
      /** The name of the shared group. Required. It is "workers" for $share/workers/jobs, and "$queue" for $queue/jobs. A * at the end stands for any text. */
      readonly name?: string | undefined
      /** How long a member may leave its oldest job unacknowledged, "1s" to "7d". Then the broker disconnects it with 0x83, and its QoS 1 jobs return to the group. */
      readonly ack_timeout?: string | 0 | undefined
      /** How often a QoS 1 job may be delivered without an acknowledgement, 0 to 1,000,000. 0 = no limit. Then it becomes a dead letter. */
      readonly max_deliveries?: number | undefined
      /** Where jobs go that have failed too often, or that a member has rejected. The broker appends /GROUP/REASON/ATTEMPTS/ORIGINAL_TOPIC. Without a subscriber, the job stays in the group's queue and raises an alert. If this is "", the job becomes one of the broker's own dead letters (docs/guides/dead-letters.md). */
      readonly dead_letter_topic?: string | undefined
    }> | undefined
  } | undefined
  readonly router?: {
    /** Subscriptions of all sessions together, 0 to 1,000,000,000. 0 = as many as fit into half of the memory that node.memory_high_watermark allows, with 1 KiB each. A long filter counts as several. Above it: SUBACK 0x97 Quota exceeded (3.1.1: 0x80). Other owners have a reserve of 10% if one takes all (docs/reference/limits.md). */
    readonly max_subscriptions?: number | undefined
    /** The client IDs that get a copy of a message for each Subscription Identifier of their matching subscriptions. A * stands for any text. Other clients get one packet with all identifiers. MQTT 5 allows both, but some libraries read only one identifier of a packet. */
    readonly copy_per_subscription?: ReadonlyArray<string> | undefined
    /** Topics whose subscribers are cached, 256 to 16,777,216 (rounded up to a power of two), about 300 bytes each. Other topics also work, but each message needs a new search. */
    readonly topic_cache?: number | undefined
    /** SUBSCRIBE and UNSUBSCRIBE requests of all clients that may wait, 16 to 1,048,576. Above it a SUBSCRIBE gets SUBACK 0x83 (3.1.1: 0x80). An UNSUBSCRIBE is always accepted. */
    readonly mailbox_capacity?: number | undefined
    /** How many of the latest bridged messages the broker remembers to recognize duplicates, 1,024 to 1,000,000,000, four bytes each. A duplicate of an older one counts as new. */
    readonly bridged_messages?: number | undefined
  } | undefined
  readonly retain?: {
    /** The number of retained messages, 0 to 100,000,000, on this node. At this limit, a message for a new topic is rejected: MQTT 5 clients get PUBACK or PUBREC 0x97 Quota exceeded with QoS 1 or 2. If the client cannot be told, the message is delivered but not retained, and counted. Existing retained messages can still be replaced and deleted. Other owners have a reserve of 10% if one takes all (docs/reference/limits.md). */
    readonly max_messages?: number | undefined
    /** Bytes of one payload, "0B" to "256MiB". Larger messages are treated as with max_messages. */
    readonly max_payload?: string | number | undefined
    /** Bytes of all retained messages together, with topics and properties, "0B" to "1TiB". Above it messages are treated as with max_messages. The same happens when they take half of the memory that node.memory_high_watermark allows. In memory, each takes 768 bytes more, plus 96 per topic level. */
    readonly max_total?: string | number | undefined
    /** How long a message without a Message Expiry Interval is retained, "1s" to "3650d" or "never" (for ever). A change applies to the messages that come after it, and to all after a restart. */
    readonly expiry?: string | 0 | undefined
    /** One table for each topic filter. The first one that matches a topic replaces retain.expiry for it, and a change applies in the same way. */
    readonly expiry_by_topic?: ReadonlyArray<{
      /** A topic filter, as in "sensors/#". Required. It sees the whole topic, with the mount point of a listener or a tenant. */
      readonly filter?: string | undefined
      /** How long the messages of these topics are retained, "1s" to "3650d" or "never". */
      readonly expiry?: string | 0 | undefined
    }> | undefined
    /** Retained messages that may wait to be handled, 16 to 1,048,576. Above it messages are treated as with max_messages. */
    readonly mailbox_capacity?: number | undefined
  } | undefined
  readonly will?: {
    /** The longest Will Delay Interval, "0s" to "3650d" or "never" (any). A longer one is reduced to it. */
    readonly max_delay?: string | 0 | undefined
  } | undefined
  /** The broker keeps a message to $delayed/SECONDS/TOPIC, and publishes it to TOPIC after that time (docs/reference/topics.md). The messages wait on disk. Above a limit a new one is refused with 0x97 Quota exceeded, and an MQTT 3 client is disconnected. The limits hold for each node, or for each of its workers. If one publisher fills max_messages or max_bytes, the others have a reserve of up to 15% (docs/reference/limits.md). */
  readonly delayed?: {
    /** Whether clients may delay messages. false: topics that begin with $delayed/ are ordinary topics. Messages that wait already are still published. */
    readonly enabled?: boolean | undefined
    /** Messages that may wait, 1 to 10,000,000. Each takes about 0.5 KiB of memory beside its topic. */
    readonly max_messages?: number | undefined
    /** The size of the messages that may wait, "1KiB" to "64GiB". */
    readonly max_bytes?: string | number | undefined
    /** Messages of one publisher that may wait, 1 to 10,000,000. All clients with the same user name are one publisher. Without a user name the client id counts. */
    readonly max_messages_per_publisher?: number | undefined
    /** The size of the messages of one publisher, "1KiB" to "64GiB". */
    readonly max_bytes_per_publisher?: string | number | undefined
  } | undefined
  /** Topic rewrite lets devices keep topics that the rest of a system does not use any more (docs/reference/topics.md). The access rules must allow both the topic that a client writes and the new one. A reload applies to connected clients too. */
  readonly rewrite?: {
    /** One table for each rewrite rule. The first filter that matches a topic decides. The rules with this filter are tried in their order, and the first one whose pattern matches gives the new topic. */
    readonly rules?: ReadonlyArray<{
      /** What the rewrite rule changes: "publish" rewrites messages, "subscribe" the filters of SUBSCRIBE and UNSUBSCRIBE, and "all" both. */
      readonly action?: "all" | "publish" | "subscribe" | undefined
      /** A topic filter, as in "old/#". Required. */
      readonly filter?: string | undefined
      /** A regular expression that the topic must match too, as in '^old/(.+)$'. "" = every topic of the filter. */
      readonly pattern?: string | undefined
      /** The new topic, as in "new/$1". Required. $1 to $9 stand for the groups of the pattern. ${clientid}, ${username} and ${host} stand for the client id, the user name and the address. */
      readonly to?: string | undefined
    }> | undefined
  } | undefined
  /** The broker subscribes each client to these filters when it connects, as if it had sent a SUBSCRIBE (docs/reference/topics.md). A reload applies to clients that connect afterwards. */
  readonly auto_subscribe?: {
    /** One table for each subscription. */
    readonly topics?: ReadonlyArray<{
      /** A topic filter, as in "commands/${clientid}/#". Required. ${clientid}, ${username} and ${host} stand for the client id, the user name and the address. */
      readonly filter?: string | undefined
      /** The highest QoS with which the client gets the messages: 0, 1 or 2. */
      readonly qos?: 0 | 1 | 2 | undefined
      /** Whether the broker leaves out the client's own messages. */
      readonly no_local?: boolean | undefined
      /** Whether messages keep the RETAIN flag of their publisher. */
      readonly retain_as_published?: boolean | undefined
      /** The client gets the retained messages at each connect (0), only if its session lacks the subscription (1), or never (2). */
      readonly retain_handling?: 0 | 1 | 2 | undefined
      /** Only clients with one of these user names get the subscription. [] = all. */
      readonly users?: ReadonlyArray<string> | undefined
      /** Only clients in one of these zones get the subscription. [] = all. */
      readonly zones?: ReadonlyArray<string> | undefined
    }> | undefined
  } | undefined
  /** A birth of Sparkplug B gives the metrics of a node or device their names and types. The broker remembers the last birth of each, for the dashboard and for message rules (docs/guides/sparkplug.md). */
  readonly sparkplug?: {
    /** Memory for the births of Sparkplug nodes and devices, "64KiB" to "4GiB". Above it, the client and owner that use the most lose their least recently used birth (sparkplug_births_forgotten_total). Its metrics then show aliases instead of names. */
    readonly births_memory?: string | number | undefined
    /** Whether the broker retains a copy of each birth. It is under "$sparkplug/certificates/" and its topic. So clients that have missed a birth get it, such as "emqttd sub --sparkplug", and message rules know it after a restart. Access rules check the copy by its own topic. */
    readonly retain_births?: boolean | undefined
  } | undefined
  /** Each table [payloads.NAME] declares the format of some topics. Message rules, watches and the dashboard then read their values, and the broker reports invalid payloads (docs/reference/payloads.md). */
  readonly payloads?: Named<{
    /** The topics whose payloads have this format. If the filters of two tables match a topic, the narrower one counts. */
    readonly topics?: ReadonlyArray<string> | undefined
    /** The format of the payloads. "raw" takes its topics out of a wider filter of another table. */
    readonly format?: "json" | "cbor" | "msgpack" | "protobuf" | "sparkplug" | "raw" | undefined
    /** The .proto file with the message type, and the files whose types it imports. Google's well-known types are built in. */
    readonly proto?: ReadonlyArray<string> | undefined
    /** The Protobuf type of the payloads, as in "plant.Reading". It can stay empty if the files have only one. */
    readonly message?: string | undefined
    /** A file with a JSON Schema that each decoded payload has to meet. */
    readonly schema?: string | undefined
    /** Whether a message with an invalid payload is delivered or refused. Both raise an alert. Only a publisher with MQTT 5 and QoS 1 or 2 learns of a refusal, by the reason code 0x99. */
    readonly invalid?: "deliver" | "refuse" | undefined
  }> | undefined
  /** The list of devices: `emqttd ctl devices list`. It has each client id that has logged in, and is kept in the store. */
  readonly devices?: {
    /** The number of offline devices to remember, 0 to 10,000,000, on each worker, under 300 bytes each. 0 = as many as fit into 5% of its memory. One user or address gets half of them. At the limit, ids that were seen only once give way, and then new ids are not remembered. Named devices are always remembered. No client is refused. */
    readonly max_devices?: number | undefined
    /** How long an offline device stays in the list, "1h" to "3650d". Named and watched devices stay for ever. An id that has connected only once, for less than ten minutes, stays for 25 hours at most. */
    readonly forget_after?: string | 0 | undefined
  } | undefined
  /** Tenants: isolated topics and client ids for each customer. `emqttd ctl tenants add NAME` makes one (docs/reference/tenants.md). */
  readonly tenants?: {
    /** The number of tenants, 0 to 1,000,000, about 500 bytes each. The name of a removed tenant counts too. Above it a new tenant is rejected. */
    readonly max_tenants?: number | undefined
    /** Whether a verified login that names an unknown tenant creates it, with the default quotas. false: the client is refused. A login never creates a tenant that was removed. */
    readonly create_at_login?: boolean | undefined
    /** Logins create tenants only while there are fewer tenants than this, 0 to 1,000,000. Above it: CONNACK 0x97 (3.x: 3), and an alert. */
    readonly create_up_to?: number | undefined
    /** A tenant's own keys and accounts can add stored users until it has this many, 0 to 10,000,000. The last tenth of auth_users.max_users is reserved: half for tenants with few users, and half for the operator. */
    readonly max_users?: number | undefined
    /** The size of the users, keys, accounts and labels of one tenant, "0B" to "1TiB". Above it, the tenant's own requests can add no more. "0B" = automatic: about 40 MB, and less with a small store or little memory (docs/reference/tenants.md). */
    readonly max_record_bytes?: string | number | undefined
    /** The listeners on which onConnect of a plugin names the tenant of each client whose login has none. A client for which no plugin names one is refused. */
    readonly from_plugins?: ReadonlyArray<string> | undefined
    /** The tenants that plugins may name. "*" = any. */
    readonly allowed_for_plugins?: ReadonlyArray<string> | undefined
    /** The tenants that the library's authenticate may name. "*" = any. A login without a tenant reaches all tenants with "(operator)", and none with "(none)". */
    readonly allowed_for_library?: ReadonlyArray<string> | undefined
  } | undefined
  /** The daily usage of tenants, for billing: `emqttd ctl usage` (docs/reference/tenants.md). */
  readonly usage?: {
    /** The number of days whose usage each node keeps, 2 to 3,660. Only days with usage count, so a wrong clock deletes no history. Each tenant takes about 150 bytes a day on each node or worker. */
    readonly retention_days?: number | undefined
    /** The number of tenants that have their own label in the metrics, 0 to 10,000. The oldest tenants get one. All others share the label "(other)". */
    readonly metric_tenants?: number | undefined
  } | undefined
  readonly store?: {
    /** Where the broker stores sessions, messages, users and settings: "sqlite" (a file in node.data_dir), "postgres" (the database at store.url) or "memory" (nothing survives a restart). If store.url is set, the default is "postgres", unless the data directory has a SQLite store. */
    readonly engine?: "sqlite" | "postgres" | "memory" | undefined
    /** Which failures an acknowledged message survives. With "fsync" it survives a power failure. With "process" it survives a crash of the broker, but a power failure can lose it. With "memory" the broker writes nothing to disk. */
    readonly durability?: "fsync" | "process" | "memory" | undefined
    /** The address of the PostgreSQL database: "postgres://user:password@host:5432/database". Give all nodes of a cluster the same address. The broker creates its schemas at the first start. Separate brokers in one database each need their own "?schema=name", with letters, digits and _ (docs/reference/store.md). With "one:5432,two:5432" as the host, the broker uses the server that is the primary. This setting does not appear in logs or dumps. */
    readonly url?: string | undefined
    /** A PEM file with the CA that signed the certificate of that server. The connection must then be encrypted. "" = sslmode and sslrootcert in url decide (docs/reference/databases.md). */
    readonly ca?: string | undefined
    /** If the store hangs, is locked or cannot be reached, clients that need it wait for this time, "1s" to "10m". Then they are refused, and /readyz fails. Choose more than a restart or a failover of your database takes. "auto" is 45 s with PostgreSQL, and 10 s with SQLite. If a disk is full, the broker refuses clients at once. */
    readonly refuse_after?: string | 0 | undefined
    /** If the store cannot save changes (full disk, unreachable database), the broker tries again after this time, "100ms" to "10m". Until it succeeds, QoS 1 and 2 messages that must be stored are rejected. */
    readonly retry_interval?: string | 0 | undefined
    /** The largest size of the SQLite database, "0B" to "1TiB"; "0B" = only the disk limits it. Near the limit, streams delete their oldest messages. At the limit, the broker refuses messages that it would have to store. The publisher then gets 0x97 Quota exceeded, or is disconnected if it uses MQTT 3. This lasts until clients have received enough of the stored messages (docs/operate/store.md). With workers, each has its own database with this limit. */
    readonly max_size?: string | number | undefined
    /** How long a PUBACK may wait so that the messages of many publishers share one commit, "0s" to "100ms". The broker commits at once if it is quiet, or if the wait would slow a client down (docs/concepts/durability.md). No message is acknowledged before it is safe. "0s" commits each message as soon as possible. */
    readonly commit_delay?: string | 0 | undefined
    /** How long the broker delays writes, to spare a memory card. A crash loses the delayed changes, but no acknowledged message (docs/concepts/durability.md). With "auto", a retained QoS 0 topic that changes often waits for five minutes, and only its last value is written. All other retained changes wait 2 s at most. With a time, "0s" to "10m", all retained messages with QoS 0 wait that long. So do subscribers' PUBACKs, wills and QoS 0 history, up to 10 s. "0s" writes each retained message at once. */
    readonly gather?: string | 0 | undefined
    /** Changes that wait in memory while the previous batch is written, "1MiB" to "1GiB". That batch may need the same amount again, and 8 MiB block the event loop for about 10 ms. At this limit, the broker stops reading from clients that publish retained messages, or QoS 1 and 2 messages for durable sessions, until the next commit. If the store fails, retained messages with QoS 0 are delivered but not retained (retained_rejected_total). */
    readonly max_pending?: string | number | undefined
    /** Acknowledgements to or from one client that may wait for the store, 1 to 65,535 each way. At this number the broker stops reading from the client, and its keep alive does not expire (connections_held_total). */
    readonly max_held_answers?: number | undefined
  } | undefined
  /** The broker keeps the stored QoS 1 and 2 messages that it cannot deliver, so that you can send them again: `emqttd ctl dead-letters list` (docs/guides/dead-letters.md). */
  readonly dead_letters?: {
    /** How long the broker keeps a dead letter, "1s" to "3650d". "0s" = it keeps none. */
    readonly retention?: string | 0 | undefined
    /** The most that dead letters take in the store, "0B" to "1TiB"; "0B" = a quarter of what the store may use, or 2.5 GiB with PostgreSQL. Each worker has this much. Above it, the oldest letters of the largest owner are deleted. */
    readonly max_size?: string | number | undefined
  } | undefined
  /** The node backs up the SQLite stores of all its workers on a schedule, and verifies each backup (docs/operate/backup.md). Backups contain payloads, password hashes and secrets. */
  readonly backup?: {
    /** The directory for scheduled backups. Choose another disk, so that the backups survive a failure of the store's disk. With "", the default, the broker makes no scheduled backups. A relative path starts in node.data_dir. To end a schedule without an alert, set "" instead of deleting the line. */
    readonly directory?: string | undefined
    /** The time between two backups, "1s" to "365d". It continues across restarts. A failed backup is retried after one minute, and then with a back-off of up to one hour. */
    readonly interval?: string | 0 | undefined
    /** The number of backups to keep, 1 to 1,000. The node deletes its oldest backup after it has verified a new one. It deletes no other files. */
    readonly keep?: number | undefined
  } | undefined
  /** The heartbeat, and the name, times and links in notifications (docs/reference/channels.md). */
  readonly alerts?: {
    /** An address that the broker requests as long as its health is not failing. A service such as Healthchecks or Uptime Kuma tells you when the requests stop. ${node} stands for the name of the node. "" = no heartbeat. "file://PATH" = a file with it. */
    readonly heartbeat_url?: string | undefined
    /** Time between two requests, "1s" to "1d". */
    readonly heartbeat_interval?: string | 0 | undefined
    /** The address at which the readers of notifications reach the dashboard. Notifications then link to it and to its manual. "" = they link to the public manual. */
    readonly dashboard_url?: string | undefined
    /** The name of this broker in the titles of notifications, such as "Cabin". "" = the name of the node, if you have set one. */
    readonly broker_name?: string | undefined
    /** The time zone of the times in notifications, such as "Europe/Berlin". "" = the zone of the machine, which is usually UTC in a container. */
    readonly time_zone?: string | undefined
  } | undefined
  /** Channels tell you when an alert begins and when it ends. Each table [channels.NAME] is one mail server, chat, pager, webhook or topic (docs/reference/channels.md). */
  readonly channels?: Named<{
    /** Where the notifications go: "email", "webhook", "slack", "teams", "discord", "telegram", "ntfy", "pagerduty", "alertmanager" or "mqtt". Required. */
    readonly type?: "email" | "webhook" | "slack" | "teams" | "discord" | "telegram" | "ntfy" | "pagerduty" | "alertmanager" | "mqtt" | undefined
    /** The address of the service, without a login. For "email": "smtp://host:587" with STARTTLS, or "smtps://host:465" with TLS. "telegram" and "pagerduty" need none. Logs and dumps do not show its path. "file://PATH" = a file with it. */
    readonly url?: string | undefined
    /** The secret that the service has given you. For "telegram": the token of the bot. For "pagerduty": the integration key. Other types send it as a bearer token. "file://PATH" = a file with it. */
    readonly token?: string | undefined
    /** The Telegram chat that gets the notifications. */
    readonly chat_id?: string | undefined
    /** The topic of the Telegram group that gets the notifications. Telegram calls it message_thread_id. 0 = the general topic. */
    readonly topic_id?: number | undefined
    /** The e-mail address of the sender. */
    readonly from?: string | undefined
    /** The e-mail addresses that get the notifications. */
    readonly to?: ReadonlyArray<string> | undefined
    /** The user name for the login at the service. "" = no login. */
    readonly username?: string | undefined
    /** The password for the login at the service. "file://PATH" = a file with it. */
    readonly password?: string | undefined
    /** Whether the mail server has to encrypt the connection. false: with "smtp://", the mail and the password travel in clear text. */
    readonly start_tls?: boolean | undefined
    /** The name that the mail server's certificate must have. "" = the host in the URL. */
    readonly server_name?: string | undefined
    /** The name with which the broker greets the mail server. "" = the host name of the machine if it has a public domain, and else the domain of the sender. */
    readonly helo_name?: string | undefined
    /** The JSON to post, with ${title} and ${text} inside its strings. Logs and dumps show it, so write secrets as ${token} and ${password}. "" = the broker's own JSON. */
    readonly body?: string | undefined
    /** Further headers of each request, as in ["X-Key: secret"]. Logs and dumps do not show the values. */
    readonly headers?: ReadonlyArray<string> | undefined
    /** A PEM file with the CAs that may sign the server's certificate. "" = those of the system. */
    readonly ca?: string | undefined
    /** The topic on which this broker publishes the notifications. */
    readonly topic?: string | undefined
    /** The lowest severity that the channel reports: "info", "warning", "error" or "critical". */
    readonly min_severity?: "info" | "warning" | "error" | "critical" | undefined
    /** The kinds of alerts that the channel reports. Empty = all. `emqttd ctl alerts kinds` lists them. */
    readonly kinds?: ReadonlyArray<string> | undefined
  }> | undefined
  /** A watch raises an alert when a device or a topic stops, or when a value meets a condition (docs/reference/devices.md). Each table [watches.NAME] needs devices, tags or topics, and offline_for, no_message_for or when. */
  readonly watches?: Named<{
    /** The client ids of the devices to watch. * stands for any text, as in "meter-*". "acme/meter" and "acme/*" cover devices of the tenant acme. */
    readonly devices?: ReadonlyArray<string> | undefined
    /** The watch also covers each device that has one of these tags. */
    readonly tags?: ReadonlyArray<string> | undefined
    /** Each topic that matches one of these filters is watched by itself. A watch has topics or devices, not both. */
    readonly topics?: ReadonlyArray<string> | undefined
    /** The kind of gateway that publishes these topics. Each of its sensors becomes a device in the list. The topics are ["zigbee2mqtt/#"] or ["spBv1.0/#"], or the same with another base topic, a prefix or a group. */
    readonly preset?: "none" | "zigbee2mqtt" | "sparkplug" | undefined
    /** The payload by which an availability topic says that its device is online. Each topic becomes a device in the list. */
    readonly online_payload?: string | undefined
    /** The payload by which an availability topic says that its device is offline. */
    readonly offline_payload?: string | undefined
    /** A message that meets this condition says that its device is online. It takes the place of online_payload, as in "payload.state = 'ready'". */
    readonly online_when?: string | undefined
    /** A message that meets this condition says that its device is offline. It takes the place of offline_payload, as in "payload IN ('lost', 'disconnected')". */
    readonly offline_when?: string | undefined
    /** A topic whose last message meets this condition raises an alert, as in "payload.temp > 8". It is the SQL of message rules. */
    readonly when?: string | undefined
    /** The time for which the condition has to hold before the alert begins, "1s" to "365d". */
    readonly for?: string | 0 | undefined
    /** The condition that ends the alert, as in "payload.temp < 7". "" = it ends with the first value that is fine. */
    readonly until?: string | undefined
    /** A message is no sign of life if this JSON field has the same value as before. "" = each message counts. Only a watch of topics with no_message_for uses it. */
    readonly time_field?: string | undefined
    /** The client ids or topic filters that the watch leaves out. */
    readonly except?: ReadonlyArray<string> | undefined
    /** A device that has no connection for this long raises an alert, "1s" to "365d". */
    readonly offline_for?: string | 0 | undefined
    /** A device or topic without a message for this long raises an alert, "1s" to "365d". */
    readonly no_message_for?: string | 0 | undefined
    /** The severity of the watch's alerts. Each channel has a minimum severity, and "info" leaves health ok. */
    readonly severity?: "info" | "warning" | "error" | undefined
    /** The number of topics that the watch knows, 1 to 100,000. Further ones are not watched, and raise an alert. */
    readonly max_topics?: number | undefined
  }> | undefined
  /** The broker can appear in Home Assistant as a device, with its health, alerts and watched devices (docs/reference/home-assistant.md). */
  readonly home_assistant?: {
    /** Whether the broker announces itself to Home Assistant by MQTT discovery, so that its health and figures appear there as entities. Turning it off removes the entities. */
    readonly discovery?: boolean | undefined
    /** The discovery prefix of Home Assistant's MQTT integration. */
    readonly discovery_prefix?: string | undefined
    /** The name of the broker in Home Assistant, and in its topics. Brokers that a bridge joins need different ones. */
    readonly id?: string | undefined
    /** The number of watched devices that get a connectivity sensor, 0 to 1,000. Further ones raise an alert. 0 = no such sensors. */
    readonly max_devices?: number | undefined
  } | undefined
  /** Several nodes that work as one broker. While listen, peers and discovery are empty, there is no cluster, unless "emqttd ctl cluster invite" has made one. Each node needs a different node.name. */
  readonly cluster?: {
    /** The name of the cluster, 1 to 255 characters. Nodes with another cluster name are rejected. */
    readonly name?: string | undefined
    /** The address at which other nodes reach this one: "host:port", "host" for port 4370, or "unix:/path". "" = port 4370, on all addresses if there is a secret, otherwise on 127.0.0.1. */
    readonly listen?: string | undefined
    /** The address that other nodes are given, if it differs from listen: "host:port". "" = listen, or, if that is all addresses, the first address of this machine that is not loopback. */
    readonly advertise?: string | undefined
    /** The addresses of some members of the cluster that this node joins: "host:port", or "host" for port 4370. They tell this node about the other members. The list may include this node. A member on another machine needs a secret or a token. */
    readonly peers?: ReadonlyArray<string> | undefined
    /** A DNS name whose addresses are members, queried regularly: "name:port" for A and AAAA records (such as a headless service of Kubernetes), or "_emqttd._tcp.name" for SRV records. "" = none. */
    readonly discovery?: string | undefined
    /** Time between two queries of discovery, and between two attempts to reach peers that are not members. "1s" to "1h". */
    readonly discovery_interval?: string | 0 | undefined
    /** A secret that all members know, at most 1,024 characters. Nodes prove that they know it without sending it. Without a secret, only nodes of the same user on this machine can be members. Use secret_file if others can read this file. */
    readonly secret?: string | undefined
    /** A file with the secret that all nodes of the cluster share, in its first line. Use it instead of cluster.secret. If a second line has at least 16 characters, the node accepts that secret too. So you can change the secret node by node (docs/operate/cluster.md). A reload reads the file again. */
    readonly secret_file?: string | undefined
    /** The token that lets this node join a cluster. Get it from "emqttd ctl cluster invite". At its first start, the node trades it for the cluster's secret, which it keeps in its data directory. The token is ignored at later starts, and if secret or secret_file is set. */
    readonly token?: string | undefined
    /** A file with the token, instead of token. Later starts do not need the file. */
    readonly token_file?: string | undefined
    /** TLS between the nodes. It must be the same on all of them. Each node presents a certificate, and the other one checks it with ca. SIGHUP reads the files again, for new links. */
    readonly tls?: boolean | undefined
    /** A PEM file with this node's certificate and its chain. */
    readonly certificate?: string | undefined
    /** A PEM file with the private key of the certificate. */
    readonly key?: string | undefined
    /** A PEM file with the CAs that sign the certificates of nodes. */
    readonly ca?: string | undefined
    /** What happens while this node can reach no more than half of the nodes: "serve" (it continues, and synchronises later) or "refuse" (it accepts no new clients, and no changes of stored settings, users or access rules). The workers of a node count as one. */
    readonly minority?: "serve" | "refuse" | undefined
    /** Keeps a synchronous replica of each SQLite store on another node, so that the loss of a machine costs no acknowledged message and no session. With false, the replica of this node is deleted, and it holds none. */
    readonly replicate_store?: boolean | undefined
    /** How long the cluster remembers a dead member that has no store, and the deletion of a retained message or a ban that all members have got. "1m" to "3650d". A member with a store stays until you remove it, and so do the messages that wait for it. */
    readonly forget_after?: string | 0 | undefined
    /** Who decides which node has a session. With "auto", PostgreSQL decides as soon as all nodes have their stores in one database, and otherwise the nodes agree by gossip (docs/reference/cluster.md). "gossip" keeps a node out of the shared tables. "database" adds it to them, even if it has no peers or does not know their members. */
    readonly ownership?: "auto" | "gossip" | "database" | undefined
    /** When a member has been dead for this time, another member takes over its sessions and messages. "0s" to "3650d", or "never". It applies only to stores in PostgreSQL while gossip still decides about sessions. Once the database decides, a lost lease starts the adoption, and only "never" has an effect (docs/reference/cluster.md). */
    readonly adopt_after?: string | 0 | undefined
    /** Limit of members, dead ones included, 2 to 10,000. A further node is rejected. */
    readonly max_members?: number | undefined
    /** Time between two probes: each time the node checks whether one other member is alive. "100ms" to "1m". */
    readonly probe_interval?: string | 0 | undefined
    /** If a probe has no response after this time, other members probe the same member. "50ms" to "1m". */
    readonly probe_timeout?: string | 0 | undefined
    /** If no member gets a response, the probed member is suspected. It counts as dead if it does not respond within this time, "500ms" to "10m". In large clusters the time is longer automatically. */
    readonly suspicion_timeout?: string | 0 | undefined
    /** Time between two heartbeats on a link without other traffic, "500ms" to "1m". A link that is silent for five times as long is closed. */
    readonly heartbeat_interval?: string | 0 | undefined
    /** Time limit for connecting to a node, including the handshake. "500ms" to "1m". */
    readonly connect_timeout?: string | 0 | undefined
    /** Unauthenticated connections allowed from one address (IPv6: from one /64 network), 8 to 512. For a further one the broker closes the oldest, but not before half a second. */
    readonly max_handshakes_per_address?: number | undefined
    /** The longest pause between two attempts to reach a member. "100ms" to "1h". */
    readonly max_backoff?: string | 0 | undefined
    /** How long a CONNECT waits for a session that is on another node. After this time the client gets "server unavailable", and connects again. "100ms" to "1m". */
    readonly claim_timeout?: string | 0 | undefined
    /** A session moves to the node to which its client connects. If a step of this move makes no progress for this time, the session stays where it is, and the client gets "server unavailable". "1s" to "10m". */
    readonly takeover_timeout?: string | 0 | undefined
    /** After SIGTERM and the end of its connections, a node waits in the cluster for at most this time. So its sessions can move to the nodes to which their clients reconnect. It ends earlier if all have moved. Afterwards, it finishes the moves that are under way, unless none of them ends for a second. "0s" to "5m". */
    readonly drain_timeout?: string | 0 | undefined
    /** How long the clients of a stopped node wait for their sessions. While a node is stopped, a client whose session is on it gets "server unavailable" from the other nodes. After this time the client gets a new session. "0s" to "1d"; "0s" = a new session at once. Only while gossip decides about sessions. The workers of a node wait for each other's sessions without a time limit. At the start, they keep their listeners closed for up to this time while one reads its store. */
    readonly restart_timeout?: string | 0 | undefined
    /** Whether the clients of a node that has crashed or is cut off wait for their sessions. "auto" = for 30 s, or until another node has adopted its store in PostgreSQL. true = for restart_timeout. false = a new session at once. */
    readonly wait_after_crash?: "auto" | true | false | undefined
    /** The largest frame accepted from another node, "256KiB" to "512MiB". A larger one closes the link, but 8 MiB are always accepted, for uploaded CRLs. It must be larger than connection.max_packet_size. */
    readonly max_frame?: string | number | undefined
    /** Bytes that may wait for one node, "1MiB" to "4GiB". Above half of it, QoS 0 messages for that node are dropped and counted. QoS 1 and 2 messages wait, and so do their publishers. */
    readonly max_send_queue?: string | number | undefined
    /** A publisher gets its acknowledgement for a QoS 1 or 2 message when all nodes with subscribers have the message. If a node does not confirm it within this time, the message is stored for the durable sessions of that node, and the publisher gets its acknowledgement. That takes only about 0.3 s if the link is broken, and 0.5 s if the node confirms nothing. "100ms" to "10m". */
    readonly forward_timeout?: string | 0 | undefined
    /** While a member is absent, each node records where each client last connected. Above this number of records it drops the oldest. The returning member can then publish outdated wills, or revive ended sessions. 1 to 10,000,000. */
    readonly max_facts?: number | undefined
    /** While a member is absent, the node records which messages its sessions have received, in blocks of 256. Above this number it drops old blocks, and clients can later get duplicates. 1 to 10,000,000. */
    readonly max_receipt_blocks?: number | undefined
    /** Messages stored for one node that does not respond, 0 to 1,000,000,000; 0 = only outbox_size limits them. At most 100,000 of them, or 128 MiB, are also in memory. Without a store, all are in memory, and these are the default limits. */
    readonly outbox_messages?: number | undefined
    /** The size of the messages stored for one node, "0B" to "64GiB". "0B" = the outboxes share a quarter of the space that the store may use, but each gets at least 128 MiB and at most 64 GiB. */
    readonly outbox_size?: string | number | undefined
    /** The message to drop when the outbox is full: "drop_oldest" or "drop_newest". It is one for the subscription with the most messages there. Drops are counted and logged. */
    readonly outbox_when_full?: "drop_oldest" | "drop_newest" | undefined
  } | undefined
  /** The broker publishes information about itself under "$SYS/brokers" (docs/reference/sys.md). No client can publish there. Access rules decide who may read it. By default these are superusers, emqttd sub on this machine, and the clients that access.anonymous = "loopback" admits. */
  readonly sys?: {
    /** Time between two reports of statistics and counters, "1s" to "1d". "0s" = only the messages about clients, and no alarms. */
    readonly interval?: string | 0 | undefined
    /** Time between two messages with the uptime and the date, "1s" to "1h". They are sent only while a client subscribes to "$SYS". */
    readonly heartbeat?: string | 0 | undefined
    /** Whether a message tells when a client has connected or disconnected (clients/ID/connected and clients/ID/disconnected). Without subscribers no such message is created. */
    readonly presence?: boolean | undefined
    /** The QoS of presence messages: 0, 1 or 2. */
    readonly presence_qos?: 0 | 1 | 2 | undefined
    /** Whether the broker also publishes the topics of Mosquitto: "$SYS/broker/…", for this node only. */
    readonly mosquitto?: boolean | undefined
  } | undefined
  /** A receipt tells a publisher what has become of its message: `emqttd ctl publish --wait`. Subscribers can learn who has sent a message (docs/reference/verified-sender.md). */
  readonly receipts?: {
    /** How long a receipt follows its message and can be read, "1s" to "3650d". The time begins when the message is published. */
    readonly retention?: string | 0 | undefined
    /** The memory for receipts, "16KiB" to "64GiB". Each worker has this much. A receipt with one receiver counts as about 600 bytes. Half of the memory is for receipts that still wait, and at this limit new requests are refused. The other half is for finished ones, of which the oldest give way. The largest owner pays first. */
    readonly max_bytes?: string | number | undefined
    /** The topic filters whose messages get the user name and client id of their sender. These are the MQTT 5 user properties emqttd-sender-user and emqttd-sender-client-id. The broker then removes forged ones on all topics. A filter includes the mount point, as in "tenants/+/commands/#". */
    readonly verified_topics?: ReadonlyArray<string> | undefined
    /** The bridges whose messages keep the sender that the remote broker has verified. Write "bridge:NAME" for a bridge of this broker, and the user name for a bridge that logs in here. Each of them can name any sender. */
    readonly trusted_bridges?: ReadonlyArray<string> | undefined
  } | undefined
}
