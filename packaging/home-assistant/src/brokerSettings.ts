// Translates the options into the broker's settings. The dashboard cannot change a key that is set here.
import * as fs from "node:fs"
import { type Container, filesOf } from "./Container.ts"
import { log } from "./log.ts"
import type { Options } from "./Options.ts"

const isFile = (file: string): boolean => fs.existsSync(file) && fs.statSync(file).isFile()

/** Returns undefined if the TLS ports stay closed. A closed port keeps the promise of `require_certificate` too. */
export const secureListeners = (options: Options, { address, ports, ssl }: Container): object | undefined => {
  const { cafile = "", certfile, keyfile, require_certificate: isRequired } = options
  const pair = { certificate: `${ssl}/${certfile}`, key: `${ssl}/${keyfile}` }
  const missing = Object.values(pair).find((file) => !isFile(file))
  if (missing !== undefined) {
    return void log(isRequired ? "warning" : "info", `the TLS ports stay closed, because ${missing} is missing`)
  }
  const ca = `${ssl}/${cafile}`
  if (isRequired && !isFile(ca)) {
    return void log(
      "warning",
      `the TLS ports stay closed: require_certificate needs the option cafile, a file in ${ssl}`
    )
  }
  if (isRequired) {
    log("info", "only the TLS ports require a certificate. Clear the ports 1883 and 1884 under Network to close them")
  }
  const tls = { address, ...pair, ...isRequired && { ca, client_certificate: "required" } }
  return { tls: { type: "tls", port: ports.tls, ...tls }, wss: { type: "wss", port: ports.wss, ...tls } }
}

/** Returns undefined if the options leave the level to the dashboard. */
const logLevelOf = ({ debug, log_dest: destinations, log_type: types }: Options): string | undefined => {
  if (destinations.includes("topic")) log("warning", "option log_dest: the broker does not publish its log to a topic")
  if (debug === true) return "debug"
  if (destinations.length > 0 && destinations.every((destination) => destination === "none")) return "error"
  if (types.length === 0) return undefined
  if (types.includes("debug") || types.includes("all")) return "debug"
  if (types.some((type) => !["none", "error", "warning"].includes(type))) return "info"
  return types.includes("warning") ? "warning" : "error"
}

/** Returns the settings that need no file of the user. completeSettings.ts adds the others. */
export const brokerSettings = (options: Options, container: Container, loginUrl: string) => {
  const { address, ingressAddress, ports } = container
  const files = filesOf(container)
  const listener = (type: keyof typeof ports) => ({ type, address, port: ports[type] })
  return {
    node: { data_dir: files.broker, shutdown_timeout: "20s" },
    log: { format: "logfmt", level: logLevelOf(options) },
    listeners: { tcp: listener("tcp"), ws: listener("ws") },
    authentication: { links: ["password_file", "users", "http"], on_failure: "deny" },
    auth_password_file: { path: files.passwords },
    auth_http: {
      auth_req: loginUrl,
      auth_req_method: "json",
      response_format: "auto",
      auth_req_params: "username=%u,password=%P",
      // While Home Assistant is down, a pause would also hit the users whom the Supervisor remembers.
      breaker_failures: 0
    },
    http: {
      address,
      port: ports.http,
      allow: [ingressAddress],
      // Ingress needs a cookie of Home Assistant, which a page does not get by DNS rebinding.
      hosts: ["*"],
      frame_ancestors: ["self"],
      login_header: "X-Remote-User-Id",
      login_proxies: [ingressAddress],
      login_administrators_file: files.administrators
    },
    home_assistant: { discovery: options.broker_entities }
  }
}
