// Decides whether a listener trusts a client's certificate now: after a full or a resumed handshake, at CONNECT, and
// while the client is connected. The runtime verifies a certificate only in a full handshake, and gets no CRLs.
// Invariant: this only adds checks. A certificate that the runtime has rejected never comes here.
import { Effect } from "effect"
import { hash, type X509Certificate } from "node:crypto"
import { BoundedMap } from "../std/BoundedMap.ts"
import {
  certificatesIn,
  chainOf,
  fingerprintOf,
  hasSigned,
  isSameCa,
  printedName,
  validityOf
} from "./certificateChain.ts"
import { peerNameOf } from "./peerName.ts"
import { certificateId, type IndexedList, indexLists, needsList } from "./revocation.ts"
import { runtime } from "./runtimeName.ts"
import type { PeerCertificate, PeerChain } from "./Tcp.ts"

export interface Distrust {
  /** OpenSSL's name of the error. */
  readonly code: string
  readonly reason: string
}

export const revoked: Distrust = { code: "CERT_REVOKED", reason: "the client certificate was revoked" }
const expired: Distrust = { code: "CERT_HAS_EXPIRED", reason: "the client certificate has expired" }
const noCertificate: Distrust = { code: "PEER_DID_NOT_RETURN_A_CERTIFICATE", reason: "no client certificate" }
export const unknownCa: Distrust = {
  code: "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  reason: "the listener does not trust the CA of the client certificate"
}

/** A distrust that begins after `at`, in ms since 1970. */
interface Deadline extends Distrust {
  readonly at: number
}

const never: Deadline = { code: "", reason: "", at: Infinity }

const earliest = (all: ReadonlyArray<Deadline>): Deadline => all.reduce((a, b) => b.at < a.at ? b : a, never)

/** What holds for all clients of a chain. It does not depend on the time, so it is computed once. */
interface Standing {
  /** Set if the chain is not trusted at any time. */
  readonly distrust?: Distrust | undefined
  readonly expiry: Deadline
  /** After it, the broker does not know whether a certificate is revoked. */
  readonly listExpiry: Deadline
  /** The CRLs of the issuer. */
  readonly lists: ReadonlyArray<IndexedList>
}

const isRoot = ({ issuer, subject }: X509Certificate): boolean => issuer === subject

const endOf = (cas: ReadonlyArray<X509Certificate>): number => Math.min(...cas.map((ca) => validityOf(ca).to))

/** Chains that a listener remembers. If it has more, it only verifies their signatures more often. */
const maxChains = 1_024

// oxlint-disable-next-line no-restricted-properties -- Certificates follow the system's clock.
const systemNow = (): number => Date.now()

export class ClientTrust {
  readonly cas: ReadonlyArray<X509Certificate>
  private readonly fingerprints: ReadonlySet<string>
  /** Undefined without the setting `crl`. */
  private readonly lists: ReadonlyArray<IndexedList> | undefined
  private readonly isRequired: boolean
  /** By the fingerprints of the issuer and of the CAs that were shown. */
  private readonly chains = new BoundedMap<string, PeerChain>(maxChains, { unshared: "a missing chain is built again" })
  private readonly standings = new WeakMap<PeerChain, Standing>()
  /** No trusted certificate expires before both the system's clock and the monotonic one have passed these. */
  private due = { system: Infinity, monotonic: Infinity }

  private constructor(ca: string, lists: ReadonlyArray<IndexedList> | undefined, isRequired: boolean) {
    this.cas = certificatesIn(ca)
    this.fingerprints = new Set(this.cas.map(fingerprintOf))
    this.lists = lists
    this.isRequired = isRequired
  }

  /** `ca` and `crl` are PEM texts that TlsContext.ts has validated. */
  static make(ca: string, crl: string | undefined, isRequired: boolean): Effect.Effect<ClientTrust> {
    const lists = crl === undefined ? Effect.succeed(undefined) : indexLists(crl)
    return Effect.map(lists, (indexed) => new ClientTrust(ca, indexed, isRequired))
  }

  /**
   * Describes the client of a handshake. `shown` are the other certificates that the runtime shows, which nobody has
   * verified. Undefined if no chain leads to a CA of the listener: Deno resumes the sessions of all listeners.
   */
  identify(
    certificate: X509Certificate,
    shown: ReadonlyArray<X509Certificate>,
    isResumed: boolean
  ): PeerCertificate | undefined {
    // Node.js shows no intermediates in a resumed session.
    const earlier = isResumed && shown.length === 0 ? [...this.chains.values()].flatMap(({ sent }) => sent) : []
    const chain = this.chainFor(certificate, shown) ?? this.chainFor(certificate, earlier)
    const names = chain && peerNameOf(certificate)
    if (chain === undefined || names === undefined) return undefined
    return {
      ...names,
      thumbprint: hash("sha256", certificate.raw, "base64url"),
      expiresAt: validityOf(certificate).to,
      clockOffset: systemNow() - performance.now(),
      chain
    }
  }

  /**
   * Returns why the client is not trusted now, or undefined. A wrong clock or a late CRL must not disconnect a fleet.
   * So a connected client needs no current CRL, and a step of the system's clock does not shorten its time.
   */
  distrustOf(peer: PeerCertificate | undefined, isConnected = false): Distrust | undefined {
    if (peer === undefined) return this.isRequired ? noCertificate : undefined
    const { distrust, expiry, listExpiry, lists } = this.standingOf(peer.chain)
    if (distrust !== undefined) return distrust
    if (lists.some((list) => list.revokes(peer.id))) return revoked
    const now = isConnected ? Math.min(systemNow(), performance.now() + peer.clockOffset) : systemNow()
    if (now > peer.expiresAt) return expired
    if (now > expiry.at) return expiry
    if (now > listExpiry.at && !isConnected) return listExpiry
    const end = Math.min(peer.expiresAt, expiry.at)
    this.due.system = Math.min(this.due.system, end)
    this.due.monotonic = Math.min(this.due.monotonic, end - peer.clockOffset)
    return undefined
  }

  get hasLists(): boolean {
    return this.lists !== undefined
  }

  /** For a client that has gone, so that only the id of its certificate is known. */
  hasRevoked(id: string): boolean {
    return this.lists?.some((list) => id.startsWith(list.issuerId) && list.revokes(id)) === true
  }

  /** True once if a certificate that `distrustOf` has trusted may have expired. Then ask it about all clients again. */
  takeExpiry(): boolean {
    const isDue = systemNow() > this.due.system && performance.now() > this.due.monotonic
    if (isDue) this.due = { system: Infinity, monotonic: Infinity }
    return isDue
  }

  private chainFor(certificate: X509Certificate, shown: ReadonlyArray<X509Certificate>): PeerChain | undefined {
    const candidates = shown.filter((one) => one.ca || this.isListed(one))
    const isIssuer = (one: X509Certificate) => hasSigned(one, certificate)
    const issuer = candidates.find(isIssuer) ?? this.cas.find(isIssuer)
    if (issuer === undefined) return undefined
    const key = [issuer, ...candidates].map(fingerprintOf).join()
    const known = this.chains.touch(key)
    if (known !== undefined) return known
    const cas = this.pathOf(issuer, candidates)
    if (cas === undefined) return undefined
    const chain = { cas, sent: cas.filter((one) => !this.isListed(one)) }
    this.chains.set(key, chain)
    return chain
  }

  private isListed(ca: X509Certificate): boolean {
    return this.fingerprints.has(fingerprintOf(ca))
  }

  /** Of the paths from `issuer` to a trust anchor, the one that lasts longest. Only Deno's anchors need not be roots. */
  private pathOf(issuer: X509Certificate, sent: ReadonlyArray<X509Certificate>) {
    const isAnchor = (one: X509Certificate) => this.isListed(one) && (runtime === "deno" || isRoot(one))
    let best: ReadonlyArray<X509Certificate> | undefined
    for (let pool = [...this.cas, ...sent.filter((one) => !isRoot(one))];;) {
      const paths = pool.filter((one) => isSameCa(one, issuer)).map((one) => chainOf(one, pool).certificates)
      const path = paths.find((one) => one.some(isAnchor))
      if (path === undefined) return best
      best = path.slice(0, path.findLastIndex(isAnchor) + 1)
      const end = endOf(best)
      pool = pool.filter((one) => validityOf(one).to > end)
    }
  }

  private standingOf(chain: PeerChain): Standing {
    let standing = this.standings.get(chain)
    if (standing === undefined) this.standings.set(chain, standing = this.judge(chain))
    return standing
  }

  private judge({ cas: [issuer], sent }: PeerChain): Standing {
    const path = issuer && this.pathOf(issuer, sent)
    if (path === undefined) return { distrust: unknownCa, expiry: never, listExpiry: never, lists: [] }
    const cas = path.map((ca, index) => {
      const name = `the CA "${printedName(ca)}"`
      const named = this.lists?.filter((list) => list.names(ca)) ?? []
      const lists = named.filter((list) => list.isSignedBy(ca))
      const isListNeeded = named.length > 0 || (this.lists !== undefined && index === 0 && needsList(ca))
      const at = isListNeeded ? Math.max(...lists.map(({ validUntil }) => validUntil)) : Infinity
      return {
        name,
        id: certificateId(ca.raw),
        lists,
        expiry: { code: expired.code, reason: `${name} has expired`, at: validityOf(ca).to },
        listExpiry: at === -Infinity
          ? { code: "UNABLE_TO_GET_CRL", reason: `${name} has signed no CRL of the listener`, at }
          : { code: "CRL_HAS_EXPIRED", reason: `the CRL of ${name} has expired`, at }
      }
    })
    const revokedCa = cas.find(({ id }, index) => cas[index + 1]?.lists.some((list) => list.revokes(id)))
    return {
      distrust: revokedCa && { code: revoked.code, reason: `${revokedCa.name} was revoked` },
      expiry: earliest(cas.map(({ expiry }) => expiry)),
      listExpiry: earliest(cas.map(({ listExpiry }) => listExpiry)),
      lists: cas[0]?.lists ?? []
    }
  }
}
