// The CAs of clients as sources of logins: their names in grants, and which of them are the broker's own.
// Invariant: only a CA in a listener's file has a name. Any CA can give an intermediate the name of another.
import type { X509Certificate } from "node:crypto"
import { fingerprintOf, isSameCa, shortName } from "../../base/platform/certificateChain.ts"
import type { PeerChain } from "../../base/platform/Tcp.ts"
import type { ListenerSettings, Settings } from "../../config/Settings.ts"
import { ownCasIn, stageOf } from "../certificates/rotations.ts"
import { isCaName, trustedName, type Upload } from "../uploads/Upload.ts"

type Cas = ReadonlyArray<X509Certificate>

/** The fingerprint, and the common name unless it imitates a fingerprint. */
export const namesOfCa = (ca: X509Certificate): ReadonlyArray<string> => [
  fingerprintOf(ca),
  ...[shortName(ca.subject)].filter((name) => name !== "" && !/^([\dA-F]{2}:){31}/.test(name))
]

/** The first line of `Subject.source` for a certificate. The names of its CAs follow. */
export const caSource = "ca"

export class ClientCas {
  /** Returns the CAs in the file of a listener. The node sets it when it has its listeners. */
  listedBy: (listener: string) => Cas | undefined = () => undefined
  private readonly uploads: () => ReadonlyArray<Upload>
  private own: ReadonlySet<string> | undefined = undefined
  private roots = new WeakMap<Cas, Cas>()
  private sources = new WeakMap<PeerChain, string | undefined>()

  constructor(uploads: () => ReadonlyArray<Upload>) {
    this.uploads = uploads
  }

  /** The uploads have changed. */
  forget(): void {
    this.own = undefined
    this.roots = new WeakMap()
    this.sources = new WeakMap()
  }

  isOwn(ca: X509Certificate): boolean {
    this.own ??= new Set(
      this.uploads().filter(({ name }) => isCaName(name) || name.startsWith(`${trustedName}-`) || stageOf(name))
        .flatMap(({ text }) => ownCasIn(text)).map(({ x509 }) => fingerprintOf(x509))
    )
    return this.own.has(fingerprintOf(ca))
  }

  /** Returns the value for `Subject.source`, or undefined if the broker has issued the certificate. */
  sourceOf(chain: PeerChain): string | undefined {
    if (this.sources.has(chain)) return this.sources.get(chain)
    const { cas, cas: [issuer], sent } = chain
    const source = issuer !== undefined && this.isOwn(issuer)
      ? undefined
      : [caSource, ...cas.filter((ca) => !sent.includes(ca)).flatMap(namesOfCa)].join("\n")
    this.sources.set(chain, source)
    return source
  }

  /** The trust anchors of a listener, without the broker's own. */
  foreignRoots({ name }: ListenerSettings): Cas {
    const cas = this.listedBy(name) ?? []
    const roots = this.roots.get(cas) ??
      cas.filter((ca) => !this.isOwn(ca) && (ca.issuer === ca.subject || !cas.some((one) => one.subject === ca.issuer)))
    this.roots.set(cas, roots)
    return roots
  }

  /** True if several CAs name tenants, on one listener or on several. Each of them may be a customer's. */
  areSeveral({ listeners }: Settings): boolean {
    const [first, ...others] = listeners.filter(({ certificateTenant }) => certificateTenant !== "none")
      .flatMap((listener) => this.foreignRoots(listener))
    return first !== undefined && others.some((other) => !isSameCa(first, other))
  }
}
