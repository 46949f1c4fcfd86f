// A short name that stays the same for this broker and its whole cluster, and that no other cluster has. Bridges use it
// in their client ids, so two sites with the same settings do not disconnect each other at a common remote broker. If a
// single node forms a cluster, the cluster keeps this name. If the nodes have different names for the
// cluster, the oldest name wins.
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { readDataFile, replaceDataFile } from "../../../base/platform/dataFiles.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { BridgeIdentity, BridgeRegister } from "./BridgeRegister.ts"

/** This file keeps the name, even if the broker stores nothing else. */
const fileName = "bridge-identity"

const inFile = (file: string): BridgeIdentity | undefined => {
  const [, name, madeAt] = /^([\da-f]{8}) (\d+)\s*$/.exec(readDataFile(file) ?? "") ?? []
  return name === undefined ? undefined : { name, madeAt: Number(madeAt) }
}

/** Undefined: no bridge has needed a name yet. Throws if the file cannot be read. */
export const savedIdentity = (dataDir: string): BridgeIdentity | undefined => inFile(join(dataDir, fileName))

/**
 * The returned function makes a name if there is none. So call it only after other nodes had time to send their names.
 */
export const bridgeIdentity = ({ node }: Settings, register: BridgeRegister): () => string => {
  const file = join(node.dataDir, fileName)
  let own = inFile(file)
  return () => {
    if (own !== undefined) register.addIdentity(own)
    const known = register.identity ?? { name: randomBytes(4).toString("hex"), madeAt: Date.now() }
    if (own?.name === known.name) return known.name
    own = known
    replaceDataFile(file, `${known.name} ${known.madeAt}\n`)
    register.addIdentity(known)
    return known.name
  }
}
