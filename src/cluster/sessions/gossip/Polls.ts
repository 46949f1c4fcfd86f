// Asks all linked peers about the client ids of new connections. One request to each peer has the questions of a turn,
// and its response has a vote only where the peer knows something. Plain code in the cluster's turns. The registry may
// call `ask`.
// Invariant: a question ends once, when each peer has responded, has lost its link, or has been silent for too long.
import { FrameKind } from "../../Bus.ts"
import { BodyReader, BodyWriter } from "../../frameBody.ts"
import * as Layout from "../../Layout.ts"
import { requestKind, shortFrames } from "../../requests/RequestKind.ts"
import type { PostingContext } from "../ClusterContext.ts"

/** The bits of a question. One without any is a notice: a clean connection that has its CONNACK already. */
export const Asks = { Notice: 0, Vote: 1, Entries: 2, ToPersist: 4 } as const

export interface Question {
  readonly clientId: string
  /** The token of the CONNECT. 0: there is none. */
  readonly token: number
  readonly asks: number
}

/** The state of a client id on the voter's own node. */
export const Has = {
  Nothing: 0,
  /** An outdated copy, which only gives its messages away. */
  Donor: 1,
  /** A session or a connection that it gives away on an order. */
  Session: 2,
  /** The session is moving, or its state is not committed. The poll has to be repeated. */
  Change: 3,
  /** A later CONNECT that waits. */
  Claim: 4
} as const

/** How a node sees the node of an entry. */
export const Reach = { Linked: 0, Awaited: 1, Overdue: 2 } as const

const Vote = Layout.struct({
  has: Layout.uint8,
  token: Layout.uint64,
  entries: Layout.list(Layout.struct({ node: Layout.text, token: Layout.uint64, reach: Layout.uint8 }), Layout.uint16)
})
export type Vote = Layout.Type<typeof Vote>

export interface Poll {
  /** Has no vote of a voter that knows nothing. */
  readonly votes: ReadonlyMap<string, Vote>
  /** The peers that got the question. A broken link ends the poll before its peer counts as absent. */
  readonly asked: ReadonlyArray<string>
  readonly voters: ReadonlySet<string>
  /** The members whose lists neither this node nor a voter has. They may have any session. */
  readonly unlisted: ReadonlySet<string>
  /** The unlisted members that each voter may still await. */
  readonly awaited: ReadonlySet<string>
}

interface Request {
  readonly unlisted: ReadonlyArray<string>
  readonly questions: ReadonlyArray<Question>
}

interface Response {
  readonly clock: number
  /** The members of the request whose lists the voter lacks too, and whether it may still await each. */
  readonly unlisted: ReadonlyMap<string, boolean>
  readonly votes: ReadonlyArray<{ readonly question: number; readonly vote: Vote }>
}

// Each peer responds to each clean CONNECT, mostly with its clock alone. `Layout.struct` would cost more.
const Response = Layout.make<Response>((from) => {
  const clock = from.uint64()
  const unlisted = new Map<string, boolean>()
  for (let left = from.uint16(); left > 0; left--) unlisted.set(from.text(), from.uint8() === 1)
  const votes = []
  while (!from.atEnd) votes.push({ question: from.uint16(), vote: Vote.readFrom(from) })
  return { clock, unlisted, votes }
}, (to, { clock, unlisted, votes }) => {
  to.uint64(clock).uint16(unlisted.size)
  for (const [name, isAwaited] of unlisted) to.text(name).uint8(isAwaited ? 1 : 0)
  for (const { question, vote } of votes) Vote.writeTo(to.uint16(question), vote)
})

const pollKind = requestKind<Uint8Array, Response>("poll", {
  frames: shortFrames(FrameKind.Poll, FrameKind.Votes),
  request: { write: (bytes) => bytes, read: (bytes) => bytes },
  response: Response,
  limitMillis: 1_000,
  maxDelayMillis: 0,
  // Each one belongs to a CONNECT, and the time limit ends it.
  maxOpen: Infinity,
  isUrgent: true
})

/** A request ends at one of these limits, so that its response fits into a frame too. */
const questionsAtOnce = 256
const frameBytes = 32 * 1024

export interface PollsOptions extends PostingContext {
  /** The members whose lists this node lacks. */
  readonly unlisted: () => ReadonlyArray<string>
  /** Undefined if this node has the member's list, or knows that it is no member. */
  readonly mayAwait: (member: string) => boolean | undefined
  readonly vote: (peer: string, question: Question) => Vote | undefined
  /** A peer has not responded to these questions. */
  readonly onUnheard: (questions: ReadonlyArray<Question>) => void
}

interface OpenQuestion extends Question {
  readonly done?: (poll: Poll) => void
}

const noVotes: ReadonlyMap<string, Vote> = new Map()

export class Polls {
  /** A closed part responds to no poll, because its index is out of date. */
  isClosed = false
  private readonly options: PollsOptions
  private readonly kind: typeof pollKind
  /** For a request of notices alone. No client waits for it. */
  private readonly noticeKind: typeof pollKind
  private waiting: Array<OpenQuestion> = []
  private readonly body = new BodyWriter()

  constructor(options: PollsOptions) {
    this.options = options
    this.kind = { ...pollKind, limitMillis: pollKind.limitMillis * options.slowdown }
    // A crowded worker is often late. A time-out begins connection records, whose cost would make the next one late.
    this.noticeKind = options.slowdown > 1 ? { ...pollKind, limitMillis: options.claimMillis } : this.kind
    options.requests.serveAtOnce(pollKind, (bytes, respond, peer) => {
      if (!this.isClosed) respond(this.respond(peer, readRequest(bytes as Buffer)))
    })
  }

  ask(question: OpenQuestion): void {
    if (this.waiting.push(question) === 1) this.options.post(() => this.flush())
  }

  private flush(): void {
    const { body, waiting } = this
    const unlisted = this.options.unlisted()
    this.waiting = []
    for (let from = 0, until = 0; from < waiting.length; from = until) {
      body.reset().uint16(unlisted.length).texts(unlisted)
      for (let next = waiting[until]; next !== undefined; next = waiting[until]) {
        body.uint8(next.asks).uint64(next.token).text(next.clientId)
        if (++until - from === questionsAtOnce || body.length >= frameBytes) break
      }
      this.send(waiting.slice(from, until), unlisted)
    }
  }

  private send(questions: ReadonlyArray<OpenQuestion>, members: ReadonlyArray<string>): void {
    const { bus, clock, onUnheard, requests } = this.options
    const [voters, votes] = [new Set<string>(), new Map<number, Map<string, Vote>>()]
    const [unlisted, awaited] = [new Set(members), new Set(members)]
    const asked = [...bus.peers.keys()]
    let open = 1
    const responded = () => {
      if (--open > 0) return
      questions.forEach(({ done }, at) => done?.({ votes: votes.get(at) ?? noVotes, asked, voters, unlisted, awaited }))
    }
    const bytes = this.body.written()
    const kind = questions.every(({ asks }) => asks === Asks.Notice) ? this.noticeKind : this.kind
    for (const peer of asked) {
      open++
      requests.send(kind, peer, bytes, (result) => {
        if ("error" in result) onUnheard(questions)
        else {
          const { response } = result
          clock.observe(response.clock)
          voters.add(peer)
          for (const name of members) {
            if (!response.unlisted.has(name)) unlisted.delete(name)
            if (response.unlisted.get(name) !== true) awaited.delete(name)
          }
          for (const { question, vote } of response.votes) {
            votes.set(question, (votes.get(question) ?? new Map()).set(peer, vote))
          }
        }
        responded()
      })
    }
    responded()
  }

  private respond(peer: string, { questions, unlisted }: Request): Response {
    const { bus, clock, mayAwait } = this.options
    const votes: Array<{ question: number; vote: Vote }> = []
    questions.forEach((asked, question) => {
      clock.observe(asked.token)
      const vote = this.options.vote(peer, asked)
      if (vote !== undefined) votes.push({ question, vote })
    })
    const lacking = new Map<string, boolean>()
    for (const name of unlisted) {
      const isAwaited = name === bus.self.name ? undefined : mayAwait(name)
      if (isAwaited !== undefined) lacking.set(name, isAwaited)
    }
    return { clock: clock.next(), unlisted: lacking, votes }
  }
}

const readRequest = (bytes: Buffer): Request => {
  const reader = new BodyReader(bytes)
  const unlisted: Array<string> = []
  for (let left = reader.uint16(); left > 0; left--) unlisted.push(reader.text())
  const questions: Array<Question> = []
  while (!reader.atEnd) questions.push({ asks: reader.uint8(), token: reader.uint64(), clientId: reader.text() })
  return { unlisted, questions }
}
