// Reads the births, data and deaths of Sparkplug B as a host application does. An edge node is a gateway with the id
// spBv1.0/GROUP/NODE, and its devices have one more level. Commands and STATE are no signs of life.
import { unpackSparkplug } from "../../../broker/publish/unpackSparkplug.ts"
import { decodeSparkplug } from "../../../mqtt/sparkplug/decodeSparkplug.ts"
import { ProtobufError } from "../../../mqtt/sparkplug/readProtobuf.ts"
import { namespaceAt } from "../../../mqtt/sparkplug/sparkplugTopic.ts"
import type { Reader } from "./Reader.ts"

const bdSeqOf = ({ payload }: { readonly payload: Uint8Array }): string | undefined => {
  const decoded = decodeSparkplug(unpackSparkplug(payload))
  const value = decoded instanceof ProtobufError ? null : decoded.metrics.find(({ name }) => name === "bdSeq")?.value
  return typeof value === "number" || typeof value === "bigint" ? String(value) : undefined
}

/** `base` ends with a slash, after the namespace or after a group. */
export const sparkplugReader = (base: string): Reader => {
  const namespace = `${base.slice(0, namespaceAt(base))}spBv1.0/`
  return {
    retained: [],
    read(message, reports) {
      if (!message.topic.startsWith(base)) return
      const [group, type = "", edge, name, surplus] = message.topic.slice(namespace.length).split("/", 5)
      const isValid = /^[ND](?:BIRTH|DATA|DEATH)$/.test(type) && type.startsWith("N") === (name === undefined)
      if (!isValid || edge === undefined || surplus !== undefined) return
      const gateway = `${namespace}${group}/${edge}`
      const { birth = 0, stamp, will_stamp } = reports.get(gateway) ?? {}
      if (type === "NDEATH") {
        // A death with another bdSeq is the late will of a former connection. Some edge nodes count on between their
        // will and their birth.
        const isCurrent = stamp === undefined || [stamp, will_stamp].includes(bdSeqOf(message) ?? stamp)
        return isCurrent ? reports.put(gateway, { name: edge, is_online: false }) : undefined
      }
      const will = type === "NBIRTH" ? reports.willOf(message) : undefined
      const death = will?.topic === `${namespace}${group}/NDEATH/${edge}` ? bdSeqOf(will) : undefined
      const born = type === "NBIRTH" && { stamp: bdSeqOf(message), will_stamp: death, birth: birth + 1 }
      reports.put(gateway, { name: edge, is_online: true, isHeard: true, isPublisher: true, ...born })
      const is_online = type !== "DDEATH"
      if (name !== undefined) reports.put(`${gateway}/${name}`, { gateway, name, birth, is_online, isHeard: is_online })
    }
  }
}
