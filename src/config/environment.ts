// Turns environment variables into settings: EMQTTD_LISTENERS__TCP__PORT=1884 is listeners.tcp.port.
// A name without `__`, such as EMQTTD_CONFIG, is not a setting.
import { homedir } from "node:os"
import * as path from "node:path"
import { type Assignment, assignmentSource, type SettingsSource } from "./SettingsSource.ts"

export type Environment = { readonly [name: string]: string | undefined }

const PREFIX = "EMQTTD_"

/**
 * `__` separates the levels, which are converted to lower case. An empty level, as in `EMQTTD__X`, becomes an unknown
 * key.
 */
export const environmentSource = (environment: Environment): SettingsSource =>
  assignmentSource(
    Object.entries(environment).flatMap(([name, value]): ReadonlyArray<Assignment> =>
      value !== undefined && name.startsWith(PREFIX) && name.includes("__", PREFIX.length - 1)
        ? [{ path: name.slice(PREFIX.length).toLowerCase().split("__"), value, origin: name }]
        : []
    )
  )

/** The configuration file in EMQTTD_CONFIG, if any. */
export const environmentFile = (environment: Environment): string | undefined =>
  environment["EMQTTD_CONFIG"] || undefined

/** The variables of `emqttd ctl` for a node that it reaches over HTTP. */
export const remoteEnvironment = () => ({
  url: process.env["EMQTTD_CTL_URL"] || undefined,
  key: process.env["EMQTTD_CTL_KEY"] || undefined,
  keyFile: process.env["EMQTTD_CTL_KEY_FILE"] || undefined,
  cacert: process.env["EMQTTD_CTL_CACERT"] || undefined
})

/** The folder in which commands keep the state of the user who runs them (XDG Base Directory Specification). */
export const userStateFolder = (): string => {
  const given = process.env["XDG_STATE_HOME"] || (process.platform === "win32" && process.env["LOCALAPPDATA"]) || ""
  if (path.isAbsolute(given)) return path.join(given, "emqttd")
  // On Deno, `homedir` needs a permission even if HOME is set.
  return path.join(process.env["HOME"] || homedir(), ".local", "state", "emqttd")
}

export const processEnvironment = (): Environment => process.env

/** True if NO_COLOR has any value (https://no-color.org). */
export const noColour = (): boolean => (process.env["NO_COLOR"] ?? "") !== ""

/** The variables that systemd sets for a service of Type=notify (sd_notify(3), sd_watchdog_enabled(3)). */
export interface ServiceEnvironment {
  readonly notifySocket: string | undefined
  /** systemd kills the service after this time without a notification. */
  readonly watchdogMillis: number | undefined
}

/** The environment of a worker. Only its parent notifies the service manager. */
export const workerEnvironment = (): Environment => ({ ...process.env, NOTIFY_SOCKET: "", WATCHDOG_USEC: "" })

/** Ignores a watchdog that is meant for another process. */
export const serviceEnvironment = (
  environment: Environment = process.env,
  pid: number = process.pid
): ServiceEnvironment => {
  const micros = Number(environment["WATCHDOG_USEC"] ?? NaN)
  const isOurs = environment["WATCHDOG_PID"] === undefined || environment["WATCHDOG_PID"] === String(pid)
  return {
    notifySocket: environment["NOTIFY_SOCKET"] === "" ? undefined : environment["NOTIFY_SOCKET"],
    watchdogMillis: isOurs && micros > 0 && Number.isFinite(micros) ? micros / 1000 : undefined
  }
}
