// The entry of the app for Home Assistant. Bun preloads it into the broker's process, so the app needs no second
// runtime. The broker starts when this module has finished. It sees only ordinary settings and files.
import { existsSync } from "node:fs"
import { hostname } from "node:os"
import { startApp } from "./startApp.ts"

await startApp({
  data: "/data",
  ssl: "/ssl",
  share: "/share",
  memory: "/tmp",
  emqttd: ["/usr/bin/emqttd"],
  supervisorUrl: "http://supervisor",
  ingressAddress: "172.30.32.2",
  host: hostname(),
  address: existsSync("/proc/net/if_inet6") ? "::" : "0.0.0.0",
  ports: { tcp: 1883, ws: 1884, tls: 8883, wss: 8884, http: 18083 }
})
