// A node's knowledge about an absent member, and the frames in which it tells its peers. Plain code. A read beyond the
// end throws a RangeError, which closes the link.
import { fnv1a, mixed } from "../../../std/hash.ts"
import { firstIndex } from "../../../std/SortedMap.ts"
import { BodyReader } from "../../BodyReader.ts"
import { BodyWriter } from "../../BodyWriter.ts"

/** A later cause in this list is more exact, so it wins between two reports about one life of a member. */
export const causes = ["unseen", "lost", "stopped", "gone"] as const

export interface Absence {
  readonly name: string
  /** The life of the member that has ended. 0: it is not known. */
  readonly epoch: number
  /**
   * "unseen": a node has started and has not met the member yet. "lost": its link has broken without a notice. "gone":
   * it is no member any more.
   */
  readonly cause: (typeof causes)[number]
  /** The beginning of the absence, in ms on this node's clock and as a token. */
  readonly since: number
  readonly token: number
  /** Only a stopped member has a list. Any other one may have the session of any client. */
  readonly sessions: SessionList
  /** The nodes that a stopped member has told itself. */
  readonly told: ReadonlyArray<string>
}

const hashOf = (clientId: string): number => mixed(fnv1a(clientId))

/** Client ids as sorted hashes of 4 bytes. With 500,000 ids, the list also has one in 8,600 other ids. */
type SessionList = Uint32Array

export const sessionListOf = (clientIds: ReadonlyArray<string>): SessionList =>
  Uint32Array.from(clientIds, hashOf).sort()

export const isListed = (list: SessionList, clientId: string): boolean => {
  const hash = hashOf(clientId)
  return list[firstIndex(list.length, (index) => (list[index] ?? 0) >= hash)] === hash
}

const hashesPerFrame = 16_384

/** Each frame has the whole head, and a part of the list. */
export function* absenceFrames(absence: Absence, now: number): Iterable<Uint8Array> {
  const { cause, epoch, name, sessions, since, token, told } = absence
  const body = new BodyWriter()
  for (let at = 0; at === 0 || at < sessions.length; at += hashesPerFrame) {
    body.reset().text(name).uint64(epoch).uint8(causes.indexOf(cause)).float64(now - since).uint64(token)
    body.uint16(told.length).texts(told).uint32(sessions.length).uint32(at)
    for (const hash of sessions.subarray(at, at + hashesPerFrame)) body.uint32(hash)
    yield body.written()
  }
}

/** Joins the frames of one link. */
export class AbsenceReader {
  private sessions = new Uint32Array(0)

  /** Returns undefined until the last frame of an absence has come. */
  read(bytes: Buffer, now: number): Absence | undefined {
    const reader = new BodyReader(bytes)
    const [name, epoch, cause] = [reader.text(), reader.uint64(), causes[reader.uint8()]]
    if (cause === undefined) throw new RangeError("an unknown cause of an absence")
    const head = { name, epoch, cause, since: now - reader.float64(), token: reader.uint64() }
    const told = Array.from({ length: reader.uint16() }, () => reader.text())
    const count = reader.uint32()
    let at = reader.uint32()
    if (at === 0) this.sessions = new Uint32Array(count)
    const { sessions } = this
    while (!reader.atEnd) sessions[at++] = reader.uint32()
    if (at < count) return undefined
    this.sessions = new Uint32Array(0)
    return { ...head, told, sessions }
  }
}
