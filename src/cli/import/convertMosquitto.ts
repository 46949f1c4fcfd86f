// Converts settings of Mosquitto 2.0 and 2.1 for `emqttd import`. The parts are in `mosquitto/`. Plain code without I/O.
// Invariant: each line keeps its effect or is named in a note.
import type { Conversion } from "./Conversion.ts"
import { convertBridge } from "./mosquitto/convertBridge.ts"
import { convertGeneral } from "./mosquitto/convertGeneral.ts"
import { convertListeners } from "./mosquitto/convertListeners.ts"
import { convertSecurity } from "./mosquitto/convertSecurity.ts"
import type { Machine } from "./mosquitto/Machine.ts"
import type { MosquittoLine } from "./mosquitto/Options.ts"
import { sectionsOf } from "./mosquitto/sectionsOf.ts"

export const convertMosquitto = (lines: ReadonlyArray<MosquittoLine>, machine: Machine, to: Conversion): Conversion => {
  const sections = sectionsOf(lines, to)
  const general = sections.general.options
  const listeners = convertListeners(to, sections.listeners, machine)
  convertSecurity(to, sections, listeners, machine)
  convertGeneral(to, sections)
  const context = { hostName: machine.hostName, ports: listeners.map(({ port }) => port), general }
  for (const bridge of sections.bridges) convertBridge(to, bridge, context)
  for (const options of [general, ...listeners.map((listener) => listener.options)]) options.noteRest()
  return to
}
