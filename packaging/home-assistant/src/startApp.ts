// Prepares the broker's settings and store, and starts the tasks that run beside it.
// Invariant: an optional part that fails leaves the plain MQTT port open, unless a protection would be lost.
import * as fs from "node:fs"
import { announce } from "./announce.ts"
import { beginBackup, endBackup, restoreBackup } from "./backup.ts"
import { completeSettings } from "./completeSettings.ts"
import { type Container, filesOf, replaceFile } from "./Container.ts"
import { copyRetained } from "./copyRetained.ts"
import { followAdministrators } from "./followAdministrators.ts"
import { log, messageOf, StartRefused } from "./log.ts"
import type { Options } from "./Options.ts"
import { loadSystemPasswords, passwordFile } from "./passwordFile.ts"
import { serveLogins } from "./serveLogins.ts"
import { Supervisor } from "./Supervisor.ts"

const start = async (container: Container): Promise<void> => {
  const files = filesOf(container)
  const token = process.env["SUPERVISOR_TOKEN"]
  if (token === undefined) throw new StartRefused("SUPERVISOR_TOKEN is missing. Only Home Assistant can run this image")
  const supervisor = new Supervisor(container.supervisorUrl, token)
  const options: Options = JSON.parse(fs.readFileSync(files.options, "utf8"))
  const passwords = loadSystemPasswords(files.systemPasswords)
  const localNames = new Set(Object.keys(passwords))
  const loginUrl = serveLogins(supervisor, localNames)
  const { logins, settings, unusableHashes } = await completeSettings(options, container, loginUrl)
  for (const { username } of logins) localNames.add(username)
  replaceFile(files.passwords, passwordFile(passwords, logins, unusableHashes))
  // JSON is YAML.
  replaceFile(files.settings, JSON.stringify(settings, null, 2))
  fs.rmSync(files.administrators, { force: true })
  await restoreBackup(container)
  await copyRetained(options.copy_retained, supervisor, container)
  // An unhandled rejection would end the broker.
  const ended = (task: string) => (error: unknown) => log("error", `${task} has ended: ${messageOf(error)}`)
  followAdministrators(supervisor, files.administrators).catch(ended("the login through Home Assistant"))
  announce(supervisor, container, passwords).catch(ended("the announcement of the broker"))
}

/** The Supervisor runs the hooks of config.yaml as further processes in the container. They start no broker. */
const runHook = async (hook: string, container: Container): Promise<never> => {
  try {
    if (hook === "backup_pre") await beginBackup(container)
    else endBackup(container)
  } catch (error) {
    log("error", `${hook} has failed: ${messageOf(error)}`)
    process.exit(74)
  }
  process.exit(0)
}

export const startApp = async (container: Container): Promise<void> => {
  // Otherwise each subcommand would start the app again.
  delete process.env["BUN_OPTIONS"]
  const hook = process.env["APP_HOOK"]
  if (hook !== undefined) return runHook(hook, container)
  try {
    await start(container)
  } catch (error) {
    log("error", `the app cannot start: ${messageOf(error)}`)
    process.exit(error instanceof StartRefused ? 78 : 74)
  }
}
