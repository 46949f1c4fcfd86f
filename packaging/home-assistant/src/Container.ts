// The paths and addresses that the Supervisor gives the app, and the app's files in them.
import * as fs from "node:fs"
import { dirname } from "node:path"

export interface Container {
  readonly data: string
  readonly ssl: string
  readonly share: string
  /** A tmpfs. */
  readonly memory: string
  /** The command that runs the broker's executable. */
  readonly emqttd: ReadonlyArray<string>
  readonly supervisorUrl: string
  /** Other apps share the network, so this is the only trusted address. */
  readonly ingressAddress: string
  /** The name under which Home Assistant and other apps reach the broker. */
  readonly host: string
  /** The address of all listeners. */
  readonly address: string
  readonly ports: Readonly<Record<"tcp" | "ws" | "tls" | "wss" | "http", number>>
}

/** config.yaml also names `brokerInBackup` and `liveMarker`, and the Dockerfile `settings`. */
export const filesOf = ({ data, memory }: Container) => ({
  options: `${data}/options.json`,
  systemPasswords: `${data}/system-passwords.json`,
  broker: `${data}/broker`,
  snapshot: `${data}/snapshot.sqlite`,
  snapshotFiles: `${data}/snapshot-files`,
  brokerInBackup: `${data}/broker-in-backup`,
  liveMarker: `${data}/store-is-live`,
  copiedMarker: `${data}/retained-copied`,
  copySource: `${data}/copy-source.json`,
  rulesMarker: `${data}/customize-has-access-rules`,
  request: `${memory}/request.json`,
  settings: `${memory}/emqttd.yaml`,
  passwords: `${memory}/passwords`,
  administrators: `${memory}/administrators`,
  copyPassword: `${memory}/copy-password`
})

/** Readers see the old text or the new one, also after a power cut. */
export const replaceFile = (file: string, text: string): void => {
  fs.writeFileSync(`${file}.new`, text, { mode: 0o600, flush: true })
  fs.renameSync(`${file}.new`, file)
  const folder = fs.openSync(dirname(file), "r")
  fs.fsyncSync(folder)
  fs.closeSync(folder)
}

/** Runs a subcommand with the app's settings. Its output goes to the log. Returns false if it fails. */
export const runEmqttd = async (
  container: Container,
  args: ReadonlyArray<string>,
  timeoutMillis?: number
): Promise<boolean> => {
  const command = [...container.emqttd, ...args, "--config", filesOf(container).settings]
  return await Bun.spawn(command, {
    env: process.env,
    stdout: "inherit",
    stderr: "inherit",
    ...timeoutMillis !== undefined && { timeout: timeoutMillis }
  }).exited === 0
}
