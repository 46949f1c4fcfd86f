// Sends requests of the management API to other nodes, and answers theirs. The other node trusts the role that this node
// sends.
import { FrameKind } from "../Bus.ts"
import { PeerRequests, type PeerRequestsOptions } from "./PeerRequests.ts"
import { type ApiAnswer, type ApiRequest, readAnswer, readRequest, writeAnswer, writeRequest } from "./requestFrames.ts"

export type { Unanswered } from "./PeerRequests.ts"

/** The longest answer. The longest page of clients has about 3 MB. */
export const mostAnswerBytes = 32 * 1024 * 1024
/** Requests of one other node that this node answers at the same time. Further ones get the status 503. */
export const mostForPeer = 64

export class ApiRequests extends PeerRequests<ApiRequest, ApiAnswer> {
  constructor(options: PeerRequestsOptions) {
    super(options, {
      frames: { request: FrameKind.ApiRequest, answer: FrameKind.ApiAnswer, cancel: FrameKind.ApiCancel },
      limits: { waiting: 1_024, forPeer: mostForPeer, answerBytes: mostAnswerBytes },
      writeRequest,
      readRequest,
      writeAnswer,
      readAnswer,
      refusal: (kind, message) => ({
        status: kind === "busy" ? 503 : 500,
        headers: [["content-type", "application/json"]],
        body: Buffer.from(JSON.stringify({ _tag: "Unavailable", message }))
      })
    })
  }
}
