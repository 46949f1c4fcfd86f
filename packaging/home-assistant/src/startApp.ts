// Prepares the broker's settings and store, and starts the tasks that run beside it.
import * as fs from "node:fs"
import { announce } from "./announce.ts"
import { brokerSettings } from "./brokerSettings.ts"
import { type Container, filesOf, replaceFile } from "./Container.ts"
import { copyRetained } from "./copyRetained.ts"
import { followAdministrators } from "./followAdministrators.ts"
import { log, messageOf, StartRefused } from "./log.ts"
import type { Options } from "./Options.ts"
import { loadSystemPasswords, passwordFile } from "./passwordFile.ts"
import { restoreBackup } from "./restoreBackup.ts"
import { serveLogins } from "./serveLogins.ts"
import { Supervisor } from "./Supervisor.ts"

const start = async (container: Container): Promise<void> => {
  const files = filesOf(container)
  const token = process.env["SUPERVISOR_TOKEN"]
  if (token === undefined) throw new StartRefused("SUPERVISOR_TOKEN is missing. Only Home Assistant can run this image")
  const supervisor = new Supervisor(container.supervisorUrl, token)
  const options: Options = JSON.parse(fs.readFileSync(files.options, "utf8"))
  const passwords = loadSystemPasswords(files.systemPasswords)
  replaceFile(files.passwords, passwordFile(passwords, options.logins))
  const loginUrl = serveLogins(supervisor, [...Object.keys(passwords), ...options.logins.map((one) => one.username)])
  // JSON is YAML.
  replaceFile(files.settings, JSON.stringify(brokerSettings(options, container, loginUrl), null, 2))
  fs.rmSync(files.administrators, { force: true })
  await restoreBackup(container)
  await copyRetained(options.copy_retained, supervisor, container)
  void followAdministrators(supervisor, files.administrators)
  void announce(supervisor, container, passwords)
}

export const startApp = async (container: Container): Promise<void> => {
  // Otherwise each subcommand would start the app again.
  delete process.env["BUN_OPTIONS"]
  try {
    await start(container)
  } catch (error) {
    log("error", `the app cannot start: ${messageOf(error)}`)
    process.exit(error instanceof StartRefused ? 78 : 74)
  }
}
