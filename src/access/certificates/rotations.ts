// The rotations of the broker's own CAs. Pure. Each step is an upload with two certificates: a CA and its successor.
// So the steps reach all nodes, and a listener finds them in its folder before the store is open. No setting changes: a
// listener follows the steps from the CA that its files name, wherever these files come from.
// Invariant: no step of the stage "distrusted" is ever deleted.
import { X509Certificate } from "node:crypto"
import { hasSigned, shortName } from "../../base/platform/certificateChain.ts"
import { pemBlocks } from "../../base/platform/pem.ts"
import { ascending } from "../../base/std/collections.ts"
import { tryOr } from "../../base/std/errors.ts"

/** Servers and clients have separate CAs, so a certificate of one side is worth nothing on the other. */
export type Side = "server" | "client"

/** The common name of an own CA is one of these, a space, and its id. */
export const caTitles = { server: "emqttd authority", client: "emqttd client authority" } as const

export interface OwnCa {
  /** Eight hexadecimal digits. */
  readonly id: string
  readonly side: Side
  /** In the format PEM, with a line end. */
  readonly certificate: string
  readonly x509: X509Certificate
}

/** The own CAs among the certificates of a text. Their names say so, which proves nothing. */
export const ownCasIn = (text: string): ReadonlyArray<OwnCa> =>
  pemBlocks(text, "CERTIFICATE").flatMap((block) => {
    const x509 = tryOr(() => new X509Certificate(block), undefined)
    const [, title, id = ""] = /^(.*) ([0-9a-f]{8})$/.exec(shortName(x509?.subject)) ?? []
    const side = (["server", "client"] as const).find((one) => caTitles[one] === title)
    return x509?.ca === true && side !== undefined ? [{ id, side, certificate: `${block}\n`, x509 }] : []
  })

export const isSameCa = (one: OwnCa, other: OwnCa): boolean => one.x509.fingerprint256 === other.x509.fingerprint256

/**
 * "announced": clients get the successor, but the CA still signs. Only a CA for servers has this stage.
 * "retired": the successor signs, and both are trusted. "distrusted": only the successor is trusted.
 */
const stages = ["distrusted", "retired", "announced"] as const
export type Stage = (typeof stages)[number]

export const stageStem = (stage: Stage): string => `emqttd-${stage}-ca`

export const stageOf = (uploadName: string): Stage | undefined =>
  stages.find((stage) => uploadName.startsWith(`${stageStem(stage)}-`))

export interface Rotation {
  /** That of its upload. */
  readonly name: string
  readonly stage: Stage
  readonly from: OwnCa
  readonly to: OwnCa
}

/** Both sides of a split may have rotated. All nodes get the same order. */
export const rotationsIn = (
  uploads: ReadonlyArray<{ readonly name: string; readonly text: string }>
): ReadonlyArray<Rotation> =>
  uploads.flatMap(({ name, text }) => {
    const stage = stageOf(name)
    if (stage === undefined) return []
    const [from, to] = ownCasIn(text)
    return from !== undefined && from.side === to?.side ? [{ name, stage, from, to }] : []
  }).toSorted((one, other) =>
    stages.indexOf(one.stage) - stages.indexOf(other.stage) || ascending(one.name, other.name)
  )

/** The latest step that leads away from this CA. */
export const stepFrom = (rotations: ReadonlyArray<Rotation>, ca: OwnCa): Rotation | undefined =>
  rotations.find(({ from }) => isSameCa(from, ca))

/** The step that has announced this CA, while its predecessor still signs. */
export const announcementOf = (rotations: ReadonlyArray<Rotation>, ca: OwnCa): Rotation | undefined =>
  rotations.find(({ from, to }) => isSameCa(to, ca) && stepFrom(rotations, from)?.stage === "announced")

/** Adds the successors of the own CAs in a PEM text, and removes those that are distrusted. Other CAs stay. */
export const withRotations = (rotations: ReadonlyArray<Rotation>, text: string): string => {
  if (rotations.length === 0) return text
  const all = [...ownCasIn(text)]
  const named = all.length
  for (const ca of all) {
    for (const { from, to } of rotations) if (isSameCa(from, ca) && !all.some((one) => isSameCa(one, to))) all.push(to)
  }
  const extended = [text.trimEnd(), "\n", ...all.slice(named).map(({ certificate }) => certificate)].join("")
  return all.filter((ca) => stepFrom(rotations, ca)?.stage === "distrusted")
    .reduce((rest, { certificate }) => rest.replace(certificate.trimEnd(), ""), extended).trimStart()
}

/** Looks at the first certificate of the text. */
export const isSignedBy = ({ x509 }: OwnCa, text: string): boolean =>
  tryOr(() => hasSigned(x509, new X509Certificate(pemBlocks(text, "CERTIFICATE")[0] ?? "")), false)

/** The CA that has to sign a listener's certificate now. Undefined if no rotation concerns its issuer. */
export const dueIssuer = (rotations: ReadonlyArray<Rotation>, configured: string): OwnCa | undefined => {
  let ca = rotations.flatMap(({ from, to }) => [from, to]).find((one) =>
    one.side === "server" && isSignedBy(one, configured)
  )
  for (let left = rotations.length; ca !== undefined && left > 0; left--) {
    const step = stepFrom(rotations, ca)
    ca = step !== undefined && step.stage !== "announced" ? step.to : announcementOf(rotations, ca)?.from ?? ca
  }
  return ca
}
