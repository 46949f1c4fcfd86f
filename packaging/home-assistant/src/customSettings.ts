// Translates the files of the option `customize`, which are in Mosquitto's format.
// Invariant: an unknown line stops the start, because it may ask for protection.
import * as fs from "node:fs"
import { log, StartRefused } from "./log.ts"

/** Mosquitto's app refuses anonymous clients too, whatever `allow_anonymous` says. */
const withoutEffect = /^(?:allow_anonymous|connection_messages|log_\w+|autosave_\w+)$/

export const customSettings = (folder: string): object => {
  if (fs.statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) {
    throw new StartRefused(`option customize: the folder ${folder} does not exist`)
  }
  const settings: { authorization?: object; queue?: object } = {}
  for (const name of fs.readdirSync(folder).filter((name) => name.endsWith(".conf")).sort()) {
    for (const [index, line] of fs.readFileSync(`${folder}/${name}`, "utf8").split(/\r\n?|\n/).entries()) {
      const [, key = "", value = ""] = /^(\S*)\s*(.*)$/s.exec(line.trim()) ?? []
      const place = `option customize: ${folder}/${name}:${index + 1}: ${key}`
      if (key === "" || key.startsWith("#")) continue
      if (key === "acl_file") {
        if (settings.authorization !== undefined) throw new StartRefused(`${place} occurs twice. Merge the two files`)
        settings.authorization = { sources: [{ type: "mosquitto", path: value }], no_match: "deny" }
      } else if (key === "max_queued_messages" && /^[1-9]\d*$/.test(value)) settings.queue = { capacity: Number(value) }
      else if (withoutEffect.test(key)) log("warning", `${place} has no effect`)
      else throw new StartRefused(`${place} is not supported. Remove the line, and set it in the dashboard`)
    }
  }
  return settings
}
