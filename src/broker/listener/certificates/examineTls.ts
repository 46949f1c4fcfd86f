// Examines a whole TLS set-up as the other side would: the chains that the broker sends, the CAs that it trusts, their
// CRLs and the ciphers. `check`, `import`, the start, a reload, a change of settings and the alerts all use it.
// platform/TlsContext.ts finds the files that the runtime cannot use at all.
// Invariant: a finding is an error only if it is certain that no client gets in.
import type { X509Certificate } from "node:crypto"
import { createSecureContext, rootCertificates } from "node:tls"
import { isCalendarSet } from "../../../base/otp/SteadyClock.ts"
import {
  certificatesIn,
  chainOf,
  fingerprintOf,
  hasSigned,
  isSameCa,
  isSelfSigned,
  printedName,
  shortName,
  validityOf
} from "../../../base/platform/certificateChain.ts"
import { systemCas } from "../../../base/platform/outbound/systemCas.ts"
import { listExpiries, listsIn, needsList, type RevocationList } from "../../../base/platform/revocation.ts"
import { runtime } from "../../../base/platform/runtimeName.ts"
import { tryOr } from "../../../base/std/errors.ts"
import {
  certificateDue,
  certificateExpired,
  certificateExpiring,
  otherCiphersServe,
  tlsMisconfigured,
  tlsUnusable
} from "../alerts.ts"
import { hasKeyUsage, hasPurpose, isFromPublicCa, maySign, type Purpose } from "./certificateUses.ts"
import {
  dueDays,
  type Examination,
  expiringDays,
  type Expiry,
  type OwnChain,
  type PemFile,
  type TlsFinding,
  type TlsSetup
} from "./TlsSetup.ts"

const dayMillis = 86_400_000
/** A `ca` with more certificates is taken for a copy of a system's CAs. */
const largestPrivateCa = 20

/** `blocks` is true if the chain or the CA that it is about cannot work. */
type Found = Omit<TlsFinding, "level"> & { readonly blocks: boolean }

/** Compares times with the present, and notes when a result will first be different. */
class Calendar {
  readonly now: number
  until: number

  constructor(now: number) {
    this.now = now
    this.until = now + dayMillis
  }

  hasReached(time: number): boolean {
    if (time > this.now) this.until = Math.min(this.until, time)
    return time <= this.now
  }
}

const mistake = ({ setting }: Pick<PemFile, "setting">, problem: string, message: string, blocks = false): Found => ({
  setting,
  problem,
  message,
  blocks,
  alerting: tlsMisconfigured
})

const named = (certificate: X509Certificate, { file }: PemFile): string => `"${printedName(certificate)}" in ${file}`

interface Dated {
  /** The beginning of a sentence. */
  readonly what: string
  readonly at: number
  /** The alerts begin at most this long before `at`. */
  readonly longestNotice?: number
  /** The effect and the remedy. */
  readonly advice: string
}

const expiryOf = (calendar: Calendar, { setting }: PemFile, dated: Dated): ReadonlyArray<Found> => {
  const { at, longestNotice = Infinity, advice, what } = dated
  const isWithin = (days: number) => calendar.hasReached(at - Math.min(days * dayMillis, longestNotice))
  if (!isWithin(dueDays)) return []
  const blocks = isWithin(0)
  return [{
    setting,
    problem: "expiry",
    message: `${what} ${blocks ? "has expired" : "expires"} at ${new Date(at).toISOString()}. ${advice}`,
    blocks,
    alerting: blocks ? certificateExpired : isWithin(expiringDays) ? certificateExpiring : certificateDue
  }]
}

/** A certificate that is not valid yet does not block: it heals by itself, or the clock is wrong. */
const datesOf = (
  calendar: Calendar,
  certificate: X509Certificate,
  source: PemFile,
  { what, ...rest }: Omit<Dated, "at">
): ReadonlyArray<Found> => {
  const { from, to } = validityOf(certificate)
  const dated = { ...rest, what: `${what} ${named(certificate, source)}`, at: to }
  if (calendar.hasReached(from) || !isCalendarSet(calendar.now)) {
    return expiryOf(calendar, source, dated).map((one) => ({ ...one, expiring: fingerprintOf(certificate) }))
  }
  const message = `${dated.what} is not valid before ${new Date(from).toISOString()}. ` +
    "Check the clocks of this machine and of the CA."
  return [mistake(source, "not_yet_valid", message)]
}

const outlasts = (one: X509Certificate, other: X509Certificate): boolean => validityOf(one).to > validityOf(other).to

/**
 * Reading these takes some milliseconds, so it happens only if there is something to report. Deno may lack the
 * permission. Public CAs are then examined like private ones.
 */
const publicRoots = (): ReadonlyArray<X509Certificate> =>
  tryOr(() => [...systemCas(), ...rootCertificates], []).flatMap((pem) => tryOr(() => certificatesIn(pem), []))

// --- the chains that the broker sends --------------------------------------------------------------------------------

const purposesOf = {
  server: ["serverAuth"],
  client: ["clientAuth"],
  node: ["serverAuth", "clientAuth"]
} satisfies Record<TlsSetup["role"], ReadonlyArray<Purpose>>

const peersOf = { server: "Clients", client: "Servers", node: "Other nodes" } as const

function* usageOf({ role }: TlsSetup, own: OwnChain, leaf: X509Certificate): Iterable<Found> {
  const lacks = (usage: string, blocks: boolean) =>
    mistake(
      own,
      "key_usage",
      `The certificate ${named(leaf, own)} lacks the ${usage}. ${peersOf[role]} reject it. Get one that has it.`,
      blocks
    )
  for (const purpose of purposesOf[role]) {
    if (!hasPurpose(leaf, purpose)) yield lacks(`extended key usage ${purpose}`, true)
  }
  // The key exchange by RSA of TLS 1.2 needs no signature.
  if (!hasKeyUsage(leaf, "digitalSignature")) {
    yield lacks("key usage digitalSignature", !hasKeyUsage(leaf, "keyEncipherment"))
  }
}

/** Whether the certificates after the first one are its CAs, in the order of RFC 5246 section 7.4.2. */
function* orderOf(own: OwnChain, sent: ReadonlyArray<X509Certificate>): Iterable<Found> {
  const related = new Set(sent.slice(0, 1))
  for (const one of related) for (const issuer of sent) if (hasSigned(issuer, one)) related.add(issuer)
  for (const stranger of sent.filter((one) => ![...related].some(({ raw }) => raw.equals(one.raw)))) {
    const message = `The certificate ${named(stranger, own)} is no CA of the first one. ` +
      "Strict TLS libraries reject such a chain. Remove it, or add the CA that links them."
    yield mistake(own, "stranger", message)
  }
  const chain = sent.filter((one) => related.has(one))
  const early = chain.find((one, index) => index > 0 && !chain.slice(0, index).some((below) => hasSigned(one, below)))
  if (early === undefined) return
  const message = `The CA ${named(early, own)} comes before the certificate that it has signed. ` +
    "Strict TLS libraries reject this order. Put each CA after the certificate that it has signed."
  yield mistake(own, "order", message)
}

/** A certificate alone is right if a root has signed it. So this reports only what is known to lack a CA. */
function* gapOf(
  { ca, role }: TlsSetup,
  own: OwnChain,
  sent: ReadonlyArray<X509Certificate>,
  cas: ReadonlyArray<X509Certificate>
): Iterable<Found> {
  const [leaf] = sent
  if (leaf === undefined) return
  const { certificates, hasRoot } = chainOf(leaf, sent)
  const last = certificates.at(-1) ?? leaf
  if (hasRoot) return
  const issuers = cas.filter((one) => hasSigned(one, last))
  const lacks = `The chain of ${named(leaf, own)} lacks the intermediate CA "${shortName(last.issuer)}". ` +
    `${peersOf[role]} that trust only the root reject it.`
  if (ca === undefined || issuers.length === 0) {
    if (last === leaf && isFromPublicCa(leaf)) {
      yield mistake(own, "intermediate", `${lacks} Use the file with the whole chain, such as fullchain.pem.`)
    } else if (role === "node" && ca !== undefined) {
      const message = `No CA in ${ca.file} has signed ${named(last, own)}. Nodes with this file reject it. ` +
        `Add the CA "${shortName(last.issuer)}".`
      yield mistake(own, "intermediate", message)
    }
    return
  }
  // The other side of a bridge or a node may have the same CAs.
  if (role === "server" && !issuers.some(isSelfSigned)) {
    yield mistake(own, "intermediate", `${lacks} Append it from ${ca.file}.`)
  }
}

function* ofOwnChain(
  calendar: Calendar,
  setup: TlsSetup,
  own: OwnChain,
  cas: ReadonlyArray<X509Certificate>
): Iterable<Found> {
  const sent = certificatesIn(own.text)
  const [leaf] = sent
  // If a CA comes first, the key does not fit, and TlsContext.ts says why.
  if (leaf === undefined || sent.some((one) => one.subject !== leaf.subject && hasSigned(leaf, one))) return
  const { from, to } = validityOf(leaf)
  const reject = `${peersOf[setup.role]} reject`
  // A certificate from ACME may last only days. It is renewed with a third of its lifetime left, so a quarter is late.
  yield* datesOf(calendar, leaf, own, {
    what: "The certificate",
    longestNotice: own.isFromAcme ? (to - from) / 4 : Infinity,
    advice: `${reject} it from then on. ${own.isFromAcme ? "Find out why its renewal fails" : "Renew it"}.`
  })
  yield* usageOf(setup, own, leaf)
  yield* orderOf(own, sent)
  yield* gapOf(setup, own, sent, cas)

  const inFile = chainOf(leaf, sent, calendar.now).certificates
  const above = chainOf(inFile.at(-1) ?? leaf, cas, calendar.now).certificates
  for (const issuer of [...inFile.slice(1), ...above.slice(1)]) {
    // certificateFiles.ts may have taken it from `ca`.
    const source = cas.some(({ raw }) => raw.equals(issuer.raw)) ? setup.ca ?? own : own
    if (!maySign(issuer) && !isSelfSigned(issuer)) {
      const message = `The certificate ${named(issuer, source)} is used as a CA, but lacks CA:TRUE or keyCertSign. ` +
        `${reject} the chain. Get an intermediate CA that has both.`
      yield mistake(source, "key_usage", message)
    }
    if (own.isFromAcme && !outlasts(leaf, issuer)) continue
    const advice = `${reject} "${printedName(leaf)}" from then on. Get the current chain from the CA.`
    const dates = datesOf(calendar, issuer, source, { what: "The CA", advice })
    // Nobody needs a cross-sign of a root that is known to last longer.
    const isReplaced = () =>
      [...sent, ...cas.filter(isSelfSigned), ...publicRoots()]
        .some((one) => isSameCa(one, issuer) && outlasts(one, issuer))
    // The other side may have a renewed certificate of this CA.
    if (dates.length > 0 && !isReplaced()) yield* dates.map((one) => ({ ...one, blocks: false }))
  }
}

// --- the CAs that the broker trusts ----------------------------------------------------------------------------------

const trustedOf = { server: "clients", client: "servers", node: "nodes" } as const

const hasExpired = (calendar: Calendar, certificate: X509Certificate): boolean =>
  calendar.hasReached(validityOf(certificate).to)

/** The runtimes do not verify the signature of a root. Only Deno trusts a CA that is no root. */
const isAnchor = ({ issuer, subject }: X509Certificate): boolean => issuer === subject || runtime === "deno"

/** Leaves out each CA that has a successor, and the public and expired ones of a system's bundle. */
const casInUse = (calendar: Calendar, cas: ReadonlyArray<X509Certificate>): ReadonlyArray<X509Certificate> => {
  const current = cas.filter((one) =>
    !cas.some((other) =>
      other.subject === one.subject && outlasts(other, one) && (isAnchor(other) || !isAnchor(one)) &&
      (hasExpired(calendar, one) || isSameCa(other, one))
    )
  )
  if (cas.length <= largestPrivateCa || cas.every((one) => hasExpired(calendar, one))) return current
  const known = new Set(publicRoots().map(fingerprintOf))
  return current.filter((one) => !known.has(fingerprintOf(one)) && !hasExpired(calendar, one))
}

interface Trusted {
  readonly file: PemFile
  readonly all: ReadonlyArray<X509Certificate>
  readonly inUse: ReadonlyArray<X509Certificate>
}

interface Part {
  readonly found: ReadonlyArray<Found>
  /** True if it lets nobody in. */
  readonly locksOut: boolean
}

const ofCas = (calendar: Calendar, { role }: TlsSetup, { all, file, inUse }: Trusted): Part => {
  const found: Array<Found> = []
  const anchors = all.filter(isAnchor)
  const rejects = `The broker rejects its ${trustedOf[role]}`
  for (const ca of inUse) {
    const advice = `${rejects} from then on. Add its successor, and remove it when nobody uses it.`
    // A successor may be installed before its time.
    const isSuccessor = all.some((other) => outlasts(ca, other))
    found.push(...datesOf(calendar, ca, file, { what: "The CA", advice }).filter((one) => one.expiring || !isSuccessor))
    if (anchors.some((anchor) => isSameCa(anchor, ca)) || all.some((issuer) => hasSigned(issuer, ca))) continue
    const message = `The certificate ${named(ca, file)} is no root CA, and its issuer is missing. ${rejects}. ` +
      `Add "${shortName(ca.issuer)}" and the CAs above it, up to the root.`
    found.push(mistake(file, "no_root", message, true))
  }
  return { found, locksOut: anchors.every((anchor) => hasExpired(calendar, anchor)) }
}

const latestOf = (lists: ReadonlyArray<RevocationList>): number => Math.max(...lists.map((one) => one.validUntil))

/** Follows platform/ClientTrust.ts: the issuer of a client needs a CRL. A CA above it is checked if it has one. */
const ofLists = (calendar: Calendar, crl: PemFile, { all, file, inUse }: Trusted): Part => {
  const lists = listsIn(crl.text)
  const found: Array<Found> = []
  const advice = "The broker rejects all clients of this CA from then on. Get a new CRL from the CA."
  const ending = (ca: string, at: number) =>
    expiryOf(calendar, crl, { what: `The CRL of "${ca}" in ${crl.file}`, at, advice })
  const signedBy = (ca: X509Certificate) => lists.filter((list) => list.names(ca) && list.isSignedBy(ca))
  const isNamed = (ca: X509Certificate) => lists.some((list) => list.names(ca))
  for (const ca of inUse.filter((one) => !hasExpired(calendar, one))) {
    const at = latestOf(signedBy(ca))
    const isAbove = all.some((other) => other.subject !== ca.subject && hasSigned(ca, other))
    if (at > -Infinity) found.push(...ending(printedName(ca), at))
    else if (isNamed(ca) || (needsList(ca) && !isAbove)) {
      const why = isNamed(ca) ? " The one with its name is a delta CRL, or has the signature of another key." : ""
      const message = `${crl.file} has no CRL of the CA ${named(ca, file)}.${why} ` +
        "The broker rejects the clients of this CA. Append its CRL."
      found.push(mistake(crl, "no_crl", message, true))
    }
  }
  // Clients may send the intermediate CA of such a list.
  const foreign = lists.filter((list) => !all.some(list.names))
  for (const [ca, ofCa] of Map.groupBy(foreign, (list) => list.ca)) {
    const message = `No CA in ${file.file} has signed the CRL of "${ca}" in ${crl.file}. ` +
      "Add that CA if it issues client certificates, or else remove the CRL."
    found.push(mistake(crl, "foreign_crl", message), ...latestOf(ofCa) > -Infinity ? ending(ca, latestOf(ofCa)) : [])
  }
  const admits = (ca: X509Certificate) => isNamed(ca) ? latestOf(signedBy(ca)) > calendar.now : !needsList(ca)
  return { found, locksOut: latestOf(foreign) <= calendar.now && !all.some(admits) }
}

// --- the ciphers -----------------------------------------------------------------------------------------------------

/** The runtime takes each name with this prefix for one of TLS 1.3, and ignores it. */
const isIgnored = (name: string): boolean => name.startsWith("TLS_")

const isSupported = (name: string): boolean =>
  !isIgnored(name) && tryOr(() => Boolean(createSecureContext({ ciphers: name })), false)

/** The runtime drops unknown names without a word, as long as one is left. */
function* ofCiphers({ ciphers = "", table }: TlsSetup): Iterable<Found> {
  const names = ciphers.split(/[:, [\]|]/).filter((name) => /^\w/.test(name))
  const unsupported = names.filter((name) => !isSupported(name))
  if (unsupported.length === 0) return
  const isNoneLeft = unsupported.length === names.length
  const message = `The runtime does not support ${unsupported.join(", ")}. ` +
    (isNoneLeft ? "No cipher suite is left for TLS 1.2. " : "") +
    "Use OpenSSL's names of the cipher suites in docs/reference/certificates.md#checks-of-tls."
  const found = mistake({ setting: `${table}.ciphers` }, "ciphers", message)
  yield isNoneLeft ? found : { ...found, alerting: otherCiphersServe }
}

// --- the whole -------------------------------------------------------------------------------------------------------

/** This alone decides what is an error. A bridge or a sink does not keep the broker from serving its clients. */
const rated = ({ role }: TlsSetup, { found, locksOut }: Part): ReadonlyArray<TlsFinding> =>
  found.map(({ blocks, ...one }) =>
    blocks && locksOut && role !== "client"
      ? { ...one, level: "error", alerting: one.problem === "expiry" ? one.alerting : tlsUnusable }
      : { ...one, level: one.alerting === certificateDue ? "notice" : "warning" }
  )

const ofTrust = (calendar: Calendar, setup: TlsSetup, all: ReadonlyArray<X509Certificate>): ReadonlyArray<Part> => {
  const { ca, crl, peerCertificate } = setup
  if (ca === undefined || all.length === 0 || peerCertificate === "off") return []
  const trusted = { file: ca, all, inUse: casInUse(calendar, all) }
  return [ofCas(calendar, setup, trusted), ...crl === undefined ? [] : [ofLists(calendar, crl, trusted)]]
    .map(({ found, locksOut }) => ({ found, locksOut: locksOut && peerCertificate === "required" }))
}

const expiriesOf = ({ crl, own }: TlsSetup): ReadonlyArray<Expiry> => [
  ...own.flatMap(({ isFromAcme, serverName = "", setting, text }) =>
    certificatesIn(text).slice(0, 1).map(validityOf)
      .map(({ from, to }) => ({ setting, of: serverName, at: to, from, isFromAcme }))
  ),
  ...crl === undefined ? [] : listExpiries(crl.text).map(({ at, ca }) => ({ setting: crl.setting, of: ca, at }))
]

export const isParsable = ({ ca, own }: TlsSetup): boolean =>
  tryOr(() => [ca, ...own].map((one) => certificatesIn(one?.text)), undefined) !== undefined

/** `setup` must be parsable. `now` is in ms since 1970. The most urgent findings come first. */
export const examineTls = (setup: TlsSetup, now: number): Examination => {
  const calendar = new Calendar(now)
  const cas = certificatesIn(setup.ca?.text)
  const chains = setup.own.map((one) => [...ofOwnChain(calendar, setup, one, cas)])
  const all = [
    ...ofTrust(calendar, setup, cas),
    { found: chains.flat(), locksOut: chains.every((found) => found.some(({ blocks }) => blocks)) },
    { found: [...ofCiphers(setup)], locksOut: false }
  ].flatMap((part) => rated(setup, part))
  // A CA can be in several chains, and in `ca` too.
  const findings = all.filter(({ expiring, setting }, index) =>
    expiring === undefined ||
    all.findIndex((one) => one.expiring === expiring && one.setting === setting) === index
  )
  const levels = ["error", "warning", "notice"]
  return {
    findings: findings.sort((one, other) => levels.indexOf(one.level) - levels.indexOf(other.level)),
    expiries: expiriesOf(setup),
    until: calendar.until
  }
}

/** A set-up that is broken already may be replaced by one that is broken in the same way. */
export const newErrors = (
  former: ReadonlyArray<TlsFinding>,
  next: ReadonlyArray<TlsFinding>
): ReadonlyArray<TlsFinding> =>
  next.filter(({ level, problem, setting }) =>
    level === "error" &&
    !former.some((one) => one.level === level && one.setting === setting && one.problem === problem)
  )
