// The short connection on which a new node trades its token for the secret of the cluster. It has the proofs of
// handshake.ts and the records of Seal.ts, with the token in place of the secret. Pure.
//
//   new node   Invited     id of the token, nonce
//   inviter    Challenge   nonce, proof            or Refused, if it does not know the id
//   new node   Proof, then one sealed request
//   inviter    one sealed response
//
// Invariant: a node sends only nonces and the id until it has checked the other node's proof.
import { createHash, randomBytes } from "node:crypto"
import { FrameKind } from "../Bus.ts"
import { frameHeaderBytes } from "./FrameCutter.ts"
import { isProof, nonceBytes, proofOf, Refusal, refusedBody, type Role, sealingKeyOf } from "./handshake.ts"
import { RecordOpener, SealedWriter, type Writer } from "./Seal.ts"

const idBytes = 32

const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex")

export const newToken = (): string => randomBytes(32).toString("hex")

/** The inviter stores this key, and never the token. */
export const keyOfToken = (token: string): string => sha256(`emqttd invitation ${token}`)

/** The id is public. */
export const idOfKey = (key: string): string => sha256(`emqttd invitation id ${key}`)

export interface Frame {
  readonly kind: number
  readonly body: Buffer
}

/** One side of the connection. Each `yield` waits for a frame. It throws a RangeError for invalid bytes. */
export type Exchange<A> = Generator<void, A, Frame>

const send = (socket: Writer, kind: FrameKind, ...parts: ReadonlyArray<Buffer>): void => {
  const frame = Buffer.concat([Buffer.alloc(frameHeaderBytes), ...parts])
  frame.writeUInt32BE(frame.length - 4)
  frame[4] = kind
  socket.write(frame, 0, frame.length)
}

const transcript = (key: string, hello: Buffer, nonce: Buffer) => ({
  proof: (role: Role) => proofOf(key, role, hello, nonce),
  seal: (role: Role, socket: Writer, text: string) =>
    new SealedWriter(socket, sealingKeyOf(key, role, hello, nonce)).write(
      Buffer.from(text),
      0,
      Buffer.byteLength(text)
    ),
  open: (role: Role, { body, kind }: Frame) =>
    new RecordOpener(sealingKeyOf(key, role, hello, nonce)).open(kind, body).toString()
})

const isTokenRefused = ({ body, kind }: Frame): boolean => kind === FrameKind.Refused && body[0] === Refusal.Secret

/** The side of the new node. Returns the response, or undefined if the other node does not know the token. */
export function* presentToken(socket: Writer, key: string, request: string): Exchange<string | undefined> {
  const hello = Buffer.concat([Buffer.from(idOfKey(key), "hex"), randomBytes(nonceBytes)])
  send(socket, FrameKind.Invited, hello)
  const { body, kind } = yield
  if (isTokenRefused({ body, kind })) return undefined
  if (kind !== FrameKind.Challenge) {
    throw new RangeError("the node takes no tokens: it is starting, or has no secret")
  }
  const { open, proof, seal } = transcript(key, hello, Buffer.from(body.subarray(0, nonceBytes)))
  if (!isProof(body.subarray(nonceBytes), proof("acceptor"))) return undefined
  send(socket, FrameKind.Proof, proof("initiator"))
  seal("initiator", socket, request)
  const response = yield
  return isTokenRefused(response) ? undefined : open("acceptor", response)
}

/** The side of the inviter. Returns false if the other node has not proved that it knows one of the tokens. */
export function* acceptToken(
  socket: Writer,
  keys: ReadonlyArray<string>,
  respond: (key: string, request: string) => string
): Exchange<boolean> {
  const hello = Buffer.from((yield).body)
  const key = keys.find((one) => idOfKey(one) === hello.toString("hex", 0, idBytes))
  if (key !== undefined) {
    const nonce = randomBytes(nonceBytes)
    const { open, proof, seal } = transcript(key, hello, nonce)
    send(socket, FrameKind.Challenge, nonce, proof("acceptor"))
    const { body, kind } = yield
    if (kind === FrameKind.Proof && isProof(body, proof("initiator"))) {
      seal("acceptor", socket, respond(key, open("initiator", yield)))
      return true
    }
  }
  send(socket, FrameKind.Refused, refusedBody(Refusal.Secret, ""))
  return false
}
