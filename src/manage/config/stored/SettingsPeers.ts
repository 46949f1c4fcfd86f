// The questions that nodes ask each other about stored settings. The revisions themselves travel as replicated records.
// The questions have a path outside the management API, so only a member of the cluster can ask them.
// Invariant: of the nodes that reach each other, only one at a time may make the next revision. The member with the first
// name among them decides which one.
import { Effect, Schema, Struct } from "effect"
import { monotonicMillis } from "../../../base/otp/monotonicMillis.ts"
import { until } from "../../../base/otp/until.ts"
import { type Revision, type StoredValues, ValuePairs } from "../../../config/stored/Revision.ts"
import type { ClusteredNode } from "../../cluster/ClusteredNode.ts"
import type { ApiHandler } from "../../Principal.ts"
import { jsonOf, requestOf, whyRefused } from "../../server/OtherNodes.ts"
import { readJsonBody } from "../../server/readJsonBody.ts"
import type { Config, NodeOutcome, NodeRevision } from "../api.ts"
import { type NodeSettings, nothingForeseen } from "./NodeSettings.ts"

export const questionsPath = "/between-nodes/settings"

const SettingsRequest = Schema.Union([
  Schema.Struct({ asks: Schema.Literal("state") }),
  Schema.Struct({ asks: Schema.Literal("preview"), values: ValuePairs }),
  Schema.Struct({ asks: Schema.Literal("outcome"), id: Schema.String }),
  Schema.Struct({ asks: Schema.Literal("claim"), id: Schema.String, number: Schema.Int, node: Schema.String }),
  Schema.Struct({ asks: Schema.Literal("release"), id: Schema.String })
])
type SettingsRequest = typeof SettingsRequest.Type

interface Responses {
  readonly state: NodeRevision
  readonly preview: NodeOutcome
  /** Null if the node has not tried the revision yet. */
  readonly outcome: NodeOutcome | null
  readonly claim: boolean
  readonly release: null
}

type Reply<A> = { readonly response: A } | { readonly reason: string }

interface Claim {
  readonly id: string
  readonly number: number
  readonly node: string
  /** The claim ends with the link to its node, which may have died. */
  readonly link: object | undefined
  readonly endsAt: number
}

/** A claim ends after this time at the latest. In ms, as the other times. */
const claimMillis = 15_000
/** A node waits this long before it responds that it has not tried a revision. The asking node waits two seconds. */
const outcomeMillis = 1_500

export class SettingsPeers {
  private readonly own: NodeSettings
  private readonly cluster: ClusteredNode | undefined
  /** The revision that some node is making with the consent of this one. */
  private claimed: Claim | undefined

  constructor(own: NodeSettings, cluster: ClusteredNode | undefined) {
    this.own = own
    this.cluster = cluster
  }

  /** Responds to the questions of other nodes, and leaves their other requests to `api`. */
  serve(api: ApiHandler): ApiHandler {
    return async (request, principal) => {
      if (new URL(request.url).pathname !== questionsPath) return api(request, principal)
      const question = await readJsonBody(request)
      return Schema.is(SettingsRequest)(question)
        ? Response.json(await Effect.runPromise(this.respond(question)))
        : Response.json({ message: "its release does not know this request" }, { status: 400 })
    }
  }

  /** Runs `make` if no other revision with this number exists or is being made. Returns undefined otherwise. */
  withClaim<A, E>({ id, number }: Revision, make: Effect.Effect<A, E>): Effect.Effect<A | undefined, E> {
    return Effect.gen({ self: this }, function* () {
      for (const node of [this.self, ...this.others].sort()) {
        const reply = yield* this.ask(node, { asks: "claim", id, number, node: this.self })
        if (!("response" in reply)) continue
        if (!reply.response) return undefined
        const release = this.ask(node, { asks: "release", id })
        const made = yield* Effect.onError(make, () => release)
        if (made === undefined) yield* release
        return made
      }
      return undefined
    })
  }

  /** Asks all nodes which revision they have in force. This node comes first. */
  get states(): Effect.Effect<Pick<Config, "missing" | "nodes">> {
    const ask = (node: string) => Effect.map(this.ask(node, { asks: "state" }), (reply) => ({ node, ...reply }))
    return Effect.map(Effect.forEach([this.self, ...this.others], ask, { concurrency: "unbounded" }), (all) => ({
      nodes: all.flatMap((one) => "response" in one ? [one.response] : []),
      missing: all.flatMap((one) => "reason" in one ? [{ node: one.node, reason: one.reason }] : [])
    }))
  }

  /** Asks all nodes what the values would do. This node comes first. */
  previews(values: StoredValues): Effect.Effect<ReadonlyArray<NodeOutcome>> {
    return this.askAll((node) => this.ask(node, { asks: "preview", values: [...values] }))
  }

  /** Asks all nodes what they have made of a revision. A slow node is asked twice. */
  outcomes({ id }: Revision): Effect.Effect<ReadonlyArray<NodeOutcome>> {
    return this.askAll((node) => {
      const asked = this.ask(node, { asks: "outcome", id })
      return Effect.repeat(asked, { while: (reply) => "response" in reply && reply.response === null, times: 1 })
    })
  }

  private get self(): string {
    return this.own.name
  }

  private get others(): ReadonlyArray<string> {
    const nodes = this.cluster?.otherNodes
    return nodes === undefined ? [] : [...new Set([...nodes.workers, ...nodes.members()])].sort()
  }

  private askAll(ask: (node: string) => Effect.Effect<Reply<NodeOutcome | null>>) {
    return Effect.forEach([this.self, ...this.others], (node) =>
      Effect.map(ask(node), (reply): NodeOutcome => {
        if ("response" in reply && reply.response !== null) return reply.response
        const reason = "reason" in reply ? reply.reason : "it is still at work"
        return { node, state: "pending", ...Struct.omit(nothingForeseen, ["costs"]), faults: [reason] }
      }), { concurrency: "unbounded" })
  }

  private ask<Q extends SettingsRequest>(node: string, question: Q): Effect.Effect<Reply<Responses[Q["asks"]]>> {
    // `respond` gives the type of the question, here and on the other node.
    const typed = (response: unknown) => ({ response: response as Responses[Q["asks"]] })
    const nodes = this.cluster?.otherNodes
    if (nodes === undefined || node === this.self) return Effect.map(this.respond(question), typed)
    const by = { name: this.self, role: "administrator" }
    const request = { ...requestOf(by, "POST", questionsPath, question), contentType: "" }
    return Effect.map(Effect.promise(() => nodes.ask(node, request)), (reply) => {
      if ("reason" in reply) return { reason: reply.reason }
      return reply.status === 200 ? typed(jsonOf(reply)) : { reason: whyRefused(reply) }
    })
  }

  private respond(question: SettingsRequest): Effect.Effect<Responses[keyof Responses]> {
    const { own } = this
    switch (question.asks) {
      case "state":
        return Effect.sync(() => own.state)
      case "preview":
        return own.preview(new Map(question.values))
      case "outcome":
        return Effect.timeoutOrElse(
          Effect.map(
            until(() => own.revisions.get(question.id) !== undefined && own.hasTriedLatest),
            () => own.outcome
          ),
          { duration: outcomeMillis, orElse: () => Effect.succeed(null) }
        )
      case "claim":
        return Effect.map(monotonicMillis, (now) => this.grant(question, now))
      case "release":
        return Effect.sync(() => {
          if (this.claimed?.id === question.id) this.claimed = undefined
          return null
        })
      default:
        return question satisfies never
    }
  }

  private grant({ id, node, number }: Pick<Claim, "id" | "node" | "number">, now: number): boolean {
    const { claimed } = this
    const peers = this.cluster?.links.peers
    const isTaken = claimed !== undefined && claimed.number >= number && now < claimed.endsAt &&
      peers?.get(claimed.node) === claimed.link
    if (isTaken || this.own.revisions.latest.number >= number) return false
    this.claimed = { id, number, node, link: peers?.get(node), endsAt: now + claimMillis }
    return true
  }
}

// These two take parts of the node themselves, so NodeParts.ts cannot import them.
declare module "../../server/NodeParts.ts" {
  interface NodeParts {
    /** The stored settings, and the same on the other nodes. */
    readonly nodeSettings: NodeSettings
    readonly settingsPeers: SettingsPeers
  }
}
