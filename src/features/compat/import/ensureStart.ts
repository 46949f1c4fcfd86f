// Checks the result of an import against this machine: its addresses, and the files that the settings name.
import { Effect } from "effect"
import { lookup } from "node:dns/promises"
import { existsSync } from "node:fs"
import { networkInterfaces } from "node:os"
import { dirname } from "node:path"
import { unixPath } from "../../../base/platform/hostPort.ts"
import { isWithin, networksOf } from "../../../base/platform/network.ts"
import { tlsFindings } from "../../../broker/listener/certificates/tlsFindings.ts"
import { catalogOf } from "../../../config/Catalog.ts"
import type { Settings } from "../../../config/Settings.ts"
import { accessErrors, certificateErrors } from "../../../manage/config/stored/fileErrors.ts"
import type { Conversion } from "./Conversion.ts"

/**
 * Runs the checks of a start on the result, and closes or leaves out what fails. So the broker can start with it on
 * this machine, if it can get its ports and its data directory.
 */
export const ensureStart = Effect.fnUntraced(function* (to: Conversion) {
  const settings = to.validSettings()
  yield* checkAddresses(to, settings)
  for (const { key, message } of yield* certificateErrors(settings)) {
    to.close(`listeners.${key.split(".")[1]}`, to.lineOf(key), `${message}; correct the file or its path`)
  }
  for (const { message, setting } of yield* tlsFindings(to.validSettings())) to.noteAbout(setting, message)
  yield* fitNoMatch(to)
  // An authenticator may name a listener that is closed by now.
  for (const { key, message } of yield* accessErrors(to.validSettings())) {
    to.close(
      key === "authorization.sources" ? "authorization" : "authentication",
      to.lineOf(key),
      `${message}; correct the file or its path`
    )
  }
  yield* checkEach(to, settings, "message_rules", "rule")
  yield* checkEach(to, settings, "kafka_sources", "source")
  return to
})

/** The files of EMQX often end with {allow, all}. "deny" has no effect then, and emqttd refuses it. */
const fitNoMatch = Effect.fnUntraced(function* (to: Conversion) {
  const settings = to.validSettings()
  if (settings.authorization.noMatch === "allow") return
  const errorsWith = (noMatch: "allow" | "deny") =>
    Effect.map(
      accessErrors({ ...settings, authorization: { ...settings.authorization, noMatch } }),
      (errors) => errors.filter(({ key }) => key === "authorization.sources").length
    )
  if ((yield* errorsWith("deny")) === 0 || (yield* errorsWith("allow")) > 0) return
  to.set("authorization.no_match", "allow")
  to.noteAbout("authorization.sources", `an access rule allows everything, so no_match is "allow" in place of "deny"`)
})

/** Lets a feature check each of its named tables alone, and leaves out those with an error. */
const checkEach = Effect.fnUntraced(function* (to: Conversion, settings: Settings, kind: string, noun: string) {
  const catalog = catalogOf(settings)
  if (!catalog.has(kind)) return
  const [tables, checks] = [settings[kind], catalog.sections[kind].declaredBy?.fileChecks]
  if (checks === undefined || !Array.isArray(tables)) return
  for (const table of tables) {
    const { errors, warnings } = yield* Effect.promise(checks.load)
    const path = `${kind}.${table.name}`
    const alone = { ...settings, [kind]: [table] }
    const found = errors === undefined ? [] : yield* errors(alone, "report")
    const why = found.map(({ key, line, message }) => line ?? `${key}: ${message}`).join("; ")
    if (found.length > 0) to.leaveOut(path, `the ${noun} is left out: ${why}`)
    else for (const warning of warnings === undefined ? [] : yield* warnings(alone)) to.noteAbout(path, warning)
  }
})

/** "0.0.0.0" takes its port on all addresses of IPv4 and on ::1. "::" takes it on all addresses. */
const covers = (wide: string, other: string): boolean =>
  wide === other || wide === "::" || (wide === "0.0.0.0" && (other === "::1" || !other.includes(":")))

/** Binds nothing, because the other broker may still have the ports. */
const checkAddresses = Effect.fnUntraced(function* (to: Conversion, { listeners }: Settings) {
  const interfaces = new Map(Object.entries(networkInterfaces()))
  const own = [...interfaces.values()].flatMap((all = []) => all.map(({ address }) => address))
  const local = networksOf([...own, "127.0.0.0/8", "0.0.0.0", ...own.some((one) => one.includes(":")) ? ["::"] : []])
  const taken: Array<{ readonly name: string; readonly ip: string; readonly port: number }> = []
  for (const { address, name, port } of listeners.filter(({ enabled }) => enabled)) {
    const path = `listeners.${name}.address`
    const close = (why: string) => to.close(`listeners.${name}`, to.lineOf(path), why)
    const socket = unixPath(address)
    if (socket !== undefined) {
      if (!existsSync(dirname(socket))) close(`create the directory ${dirname(socket)}`)
      continue
    }
    const ofInterface = interfaces.get(address)?.find(({ family }) => family === "IPv4")?.address
    if (ofInterface !== undefined) {
      to.set(path, ofInterface)
      to.noteAbout(path, `emqttd binds to addresses, so the import takes ${ofInterface} for the interface ${address}`)
    }
    const ip = ofInterface ?? (yield* Effect.promise(() => lookup(address).then((found) => found.address, () => "")))
    const other = taken.find((one) => port !== 0 && one.port === port && (covers(one.ip, ip) || covers(ip, one.ip)))
    if (!isWithin(local, ip)) close(`${address} is no address or interface of this machine; correct ${path}`)
    else if (other !== undefined) close(`listeners.${other.name} has the same port; choose another one`)
    else taken.push({ name, ip, port })
  }
})
