// Adds the optional parts to the broker's settings: TLS, the folder `customize`, and logins with hashed passwords.
// Only the broker's code can tell whether they work, so its import checks them in a short process of its own.
// Invariant: a part that fails is left out with a warning. The start is refused only if a protection would be lost.
import * as fs from "node:fs"
import { brokerSettings, secureListeners } from "./brokerSettings.ts"
import { type Container, filesOf, replaceFile } from "./Container.ts"
import { log, messageOf, StartRefused } from "./log.ts"
import type { Login, Options } from "./Options.ts"

/** src/features/compat/import/app/completeSettings.ts makes it. */
interface Completion {
  readonly settings: object
  /** The users of a line `password_file`. */
  readonly users: ReadonlyArray<{ readonly username: string; readonly hash: string }>
  readonly unusableHashes: ReadonlyArray<string>
  readonly rulesLine?: string | undefined
  readonly unread: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
  readonly refusals: ReadonlyArray<string>
}

const askImport = async (container: Container, request: object): Promise<Completion> => {
  const file = filesOf(container).request
  replaceFile(file, JSON.stringify(request))
  const child = Bun.spawn([...container.emqttd, "import", "--for-app", file], { env: process.env, stderr: "inherit" })
  const [response, code] = await Promise.all([new Response(child.stdout).text(), child.exited])
  fs.rmSync(file)
  if (code !== 0) throw new Error(`their check has ended with the code ${code}`)
  return JSON.parse(response)
}

/** A file that cannot be read stops the start only if the folder had access rules at the last start. */
const keepAccessRules = (marker: string, { rulesLine, unread }: Completion): void => {
  const former = fs.existsSync(marker) ? fs.readFileSync(marker, "utf8") : undefined
  if (unread.length > 0 && former !== undefined && rulesLine === undefined) {
    throw new StartRefused(
      `option customize: ${unread.join("; ")}. The access rules of ${former} would be lost. ` +
        "Restore the file, or turn the option off"
    )
  }
  for (const line of unread) log("warning", `option customize: ${line}, so it is skipped`)
  if (former !== undefined && rulesLine === undefined) {
    log("warning", `option customize: the access rules of ${former} no longer apply`)
  }
  try {
    if (rulesLine === undefined) fs.rmSync(marker, { force: true })
    else if (rulesLine !== former) replaceFile(marker, rulesLine)
  } catch (error) {
    log("warning", `option customize: cannot remember whether the folder has access rules: ${messageOf(error)}`)
  }
}

export const completeSettings = async (options: Options, container: Container, loginUrl: string) => {
  const { ports, share } = container
  const settings = brokerSettings(options, container, loginUrl)
  const secure = secureListeners(options, container)
  const folder = options.customize.active ? `${share}/${options.customize.folder}` : undefined
  const hashes = options.logins.filter((login) => login.password_pre_hashed === true).map(({ password }) => password)
  let completion: Completion = { settings, users: [], unusableHashes: hashes, unread: [], warnings: [], refusals: [] }
  if (secure !== undefined || folder !== undefined || hashes.length > 0) {
    try {
      const request = { settings, secure, folder, ports: [ports.tcp, ...Object.values(ports)], hashes }
      completion = await askImport(container, request)
    } catch (error) {
      if (folder !== undefined) {
        throw new StartRefused(`option customize: cannot tell what the files protect: ${messageOf(error)}`)
      }
      log("error", `the TLS ports and the hashed passwords are left out: ${messageOf(error)}`)
    }
  }
  for (const warning of completion.warnings) log("warning", warning)
  if (completion.refusals.length > 0) throw new StartRefused(`option customize: ${completion.refusals.join("; ")}`)
  keepAccessRules(filesOf(container).rulesMarker, completion)
  const users = completion.users.map(({ hash, username }): Login => ({
    username,
    password: hash,
    password_pre_hashed: true
  }))
  return { ...completion, logins: [...options.logins, ...users] }
}
