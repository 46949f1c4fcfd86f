// Selects among the certificates that the broker has ordered or renewed itself (features/certificates/renewal/). They
// are uploads, and their names say what they are for. Listeners read them from the folder, because HTTPS opens before
// the store.
// Invariant: nodes with the same uploads and settings select the same certificate, if one fits the settings.
import { createHash, X509Certificate } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import * as path from "node:path"
import { dueIssuer, isSignedBy, rotationsIn, stageOf } from "../../access/certificates/rotations.ts"
import { accountPrefix, type Upload, uploadOf } from "../../access/uploads/Upload.ts"
import { isCalendarSet } from "../../base/otp/SteadyClock.ts"
import { readDataFile } from "../../base/platform/dataFiles.ts"
import { pemBlocks } from "../../base/platform/pem.ts"
import { ascending } from "../../base/std/collections.ts"
import { tryOr } from "../../base/std/errors.ts"
import { type AcmeSettings, directoryUrl, domainsOf } from "../../config/sections/acme.ts"
import type { Settings } from "../../config/Settings.ts"

/** The beginnings of the names. An upload from ACME has the chain and its key, so a pair is never half there. */
export const acmePrefix = "emqttd-acme-certificate-"
const renewedPrefix = "emqttd-renewed-"

export const shortDigest = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 12)

export const acmeStem = (acme: AcmeSettings): string => acmePrefix + shortDigest(directoryUrl(acme))
/** A certificate does not show its profile, so its name does. */
export const profileStem = (acme: AcmeSettings): string =>
  acme.profile === "" ? acmeStem(acme) : `${acmeStem(acme)}-p${shortDigest(acme.profile)}`
export const accountStem = (acme: AcmeSettings): string => accountPrefix + shortDigest(directoryUrl(acme))
/** `configured` is the certificate that the settings name, in PEM. */
export const renewedStem = (configured: string): string =>
  renewedPrefix + shortDigest((pemBlocks(configured, "CERTIFICATE")[0] ?? "").replace(/\s/g, ""))

/** Includes the steps of rotations. */
export const renewedNamesIn = (folder: string): ReadonlyArray<string> =>
  tryOr(() => readdirSync(folder), []).filter((name) =>
    [acmePrefix, accountPrefix, renewedPrefix].some((prefix) => name.startsWith(prefix)) || stageOf(name) !== undefined
  )

/** Leaves out a file that is damaged, or that was deleted just now. */
export const readRenewed = (folder: string): ReadonlyArray<Upload> =>
  renewedNamesIn(folder).flatMap((name) =>
    tryOr(() => uploadOf(name, readFileSync(path.join(folder, name))), undefined) ?? []
  )

/** The times are in ms since 1970. */
export interface Validity {
  readonly from: number
  readonly at: number
}

export interface Issued extends Upload, Validity {
  readonly domains: ReadonlyArray<string>
  readonly keyType: AcmeSettings["keyType"]
}

export const renewalTime = ({ at, from }: Validity): number => from + (at - from) * 2 / 3

/** A certificate of the own CA is also renewed if a wrong clock has dated it ahead. */
export const needsSuccessor = (validity: Validity, now: number): boolean =>
  renewalTime(validity) <= now || validity.from > now

export const issuedOf = (upload: Upload): Issued | undefined =>
  tryOr(() => {
    const leaf = new X509Certificate(pemBlocks(upload.text, "CERTIFICATE")[0] ?? "")
    return {
      ...upload,
      from: Date.parse(leaf.validFrom),
      at: Date.parse(leaf.validTo),
      domains: (leaf.subjectAltName ?? "").toLowerCase().split(", ").map((name) => name.replace(/^dns:/, "")),
      keyType: leaf.publicKey.asymmetricKeyType === "rsa" ? "rsa" : "ecdsa"
    }
  }, undefined)

/** The latest comes first. */
export const issuedAs = (stem: string, uploads: ReadonlyArray<Upload>): ReadonlyArray<Issued> =>
  uploads.filter(({ name }) => name.startsWith(stem)).flatMap((upload) => issuedOf(upload) ?? [])
    .toSorted((one, other) => other.from - one.from || ascending(one.name, other.name))

/** True if the certificate has the CA, the profile and the key type of the settings. */
export const isOfKind = ({ keyType, name }: Issued, acme: AcmeSettings): boolean =>
  keyType === acme.keyType && name.slice(0, name.lastIndexOf("-")) === profileStem(acme)

export const fitsSettings = (issued: Issued, acme: AcmeSettings): boolean =>
  isOfKind(issued, acme) && domainsOf(acme).every((domain) => issued.domains.includes(domain))

const sharesDomain = (issued: Issued, acme: AcmeSettings): boolean =>
  domainsOf(acme).some((domain) => issued.domains.includes(domain))

/** The best certificate that the CA of the settings has issued. */
export const acmeCertificate = (uploads: ReadonlyArray<Upload>, acme: AcmeSettings): Issued | undefined => {
  const all = issuedAs(acmeStem(acme), uploads)
  return all.find((one) => fitsSettings(one, acme)) ?? all.find((one) => sharesDomain(one, acme))
}

/** It has the name of the certificate in service. Nodes may have different settings, so each has its own file. */
export const inServiceFile = ({ dataDir }: Settings["node"]): string => path.join(dataDir, "acme-in-service")

export const nameInService = (node: Settings["node"]): string | undefined =>
  tryOr(() => readDataFile(inServiceFile(node)), undefined)

/**
 * After a change of `[acme]`, the certificate in service stays until an order succeeds, unless another one suits the
 * domains better. An expired one is the last choice.
 */
export const servedCertificate = (
  uploads: ReadonlyArray<Upload>,
  { acme, node }: Pick<Settings, "acme" | "node">,
  now: number
): Issued | undefined => {
  const all = issuedAs(acmePrefix, uploads)
  const name = nameInService(node)
  const inService = all.filter((one) => one.name === name)
  const ranked = [
    ...all.filter((one) => fitsSettings(one, acme)),
    ...[...inService, ...all].filter((one) => sharesDomain(one, acme)),
    ...inService
  ]
  return ranked.find(({ at }) => at > now) ?? ranked[0]
}

/** Both sides of a split may have made a key. Then all nodes choose the same one. */
export const acmeAccount = (uploads: ReadonlyArray<Upload>, acme: AcmeSettings): Upload | undefined => {
  const stem = accountStem(acme)
  return uploads.filter(({ name }) => name.startsWith(stem)).toSorted((a, b) => ascending(a.name, b.name))[0]
}

/**
 * The successor of a certificate of the broker's own CA. One that a wrong clock has dated ahead does not count. While
 * the clock is not set, all seem to be ahead, and the latest is the best guess. During a rotation, the due CA decides.
 */
export const renewedCertificate = (
  uploads: ReadonlyArray<Upload>,
  configured: string,
  now: number
): Issued | undefined => {
  const all = issuedAs(renewedStem(configured), uploads).filter(({ from }) => from <= now || !isCalendarSet(now))
  const due = all.length === 0 ? undefined : dueIssuer(rotationsIn(uploads), configured)
  if (due === undefined) return all[0]
  return all.find(({ text }) => isSignedBy(due, text)) ?? (isSignedBy(due, configured) ? undefined : all[0])
}
