// The handshake of two nodes, step by step, without a socket.
import { assert, describe, it } from "@effect/vitest"
import { randomBytes } from "node:crypto"
import {
  agreedVersion,
  challengeBody,
  firstSight,
  Identity,
  identityBody,
  isProof,
  leadingVersions,
  peerOf,
  proofOf,
  readChallenge,
  readRefused,
  Refusal,
  refusedBody,
  sealingKeyOf
} from "../../src/cluster/links/handshake.ts"

const identity = (name: string, given: Partial<Identity> = {}): Identity => ({
  versions: { lowest: 1, highest: 1 },
  cluster: "home",
  name,
  epoch: 1_700_000_000_000,
  instance: randomBytes(16),
  nonce: randomBytes(32),
  window: 4_194_304,
  program: "0.1.0",
  isProtected: false,
  secretFile: "",
  database: "",
  standing: "",
  clusterVersion: 2,
  wanted: "",
  store: "",
  ...given
})

describe("the handshake", () => {
  it("each node reads the identity of the other one", () => {
    const a = identity("a@10.0.0.1", { versions: { lowest: 2, highest: 7 } })
    assert.deepStrictEqual(Identity.read(identityBody(a)), a)
    const said = identityBody(a)
    const proof = randomBytes(32)
    assert.deepStrictEqual(readChallenge(challengeBody(said, [proof])), { said, identity: a, proofs: [proof] })
    const two = [proof, randomBytes(32)]
    assert.deepStrictEqual(readChallenge(challengeBody(said, two)).proofs, two)
    assert.deepStrictEqual(readChallenge(challengeBody(said, [...two, randomBytes(32)])).proofs, two)
    assert.deepStrictEqual(readRefused(refusedBody(Refusal.Name, "é")), {
      code: 4,
      detail: "é",
      proof: Buffer.alloc(0)
    })
  })

  it("ignores additional fields of a later version", () => {
    const a = identity("a@h")
    assert.deepStrictEqual(Identity.read(Buffer.concat([identityBody(a), Buffer.from("more")])), a)
    const [hello, proof] = [identityBody(a), randomBytes(32)]
    const challenge = Buffer.concat([challengeBody(hello, [proof]), Buffer.from("more")])
    assert.deepStrictEqual(readChallenge(challenge).proofs, [proof])
  })

  it("refuses a later format with the reason that the version differs, not that the bytes are invalid", () => {
    const later = Buffer.concat([
      identityBody(identity("a@h", { versions: { lowest: 7, highest: 9 } })).subarray(0, 8),
      Buffer.alloc(3, 0xff)
    ])
    assert.deepStrictEqual(leadingVersions.read(later), { lowest: 7, highest: 9 })
    assert.throws(() => Identity.read(later), RangeError)
  })

  it("throws for invalid bytes", () => {
    assert.throws(() => Identity.read(Buffer.from("GET / HTTP/1.1\r\n\r\n")), "not a Hello")
    assert.throws(() => Identity.read(identityBody(identity("a@h")).subarray(0, 40)), RangeError)
    assert.throws(() => readChallenge(Buffer.alloc(20, 0xff)), RangeError)
  })

  it("a proof is valid only for its secret, its role and both identities", () => {
    const [hello, response] = [identityBody(identity("a@h")), identityBody(identity("b@h"))]
    const proof = proofOf("s3cret", "acceptor", hello, response)
    assert.strictEqual(proof.length, 32)
    assert.isTrue(isProof(proof, proofOf("s3cret", "acceptor", hello, response)))
    for (
      const other of [
        proofOf("s3creT", "acceptor", hello, response),
        proofOf("s3cret", "initiator", hello, response),
        proofOf("s3cret", "acceptor", response, hello),
        proofOf("s3cret", "acceptor", hello, identityBody(identity("b@h"))),
        proofOf("s3cret", "acceptor", Buffer.concat([hello, response.subarray(0, 1)]), response.subarray(1)),
        proof.subarray(0, 31)
      ]
    ) assert.isFalse(isProof(other, proof))
  })

  it("the keys of a link differ by direction, secret and nonce, and differ from the proofs", () => {
    const [hello, response] = [identityBody(identity("a@h")), identityBody(identity("b@h"))]
    const key = sealingKeyOf("s3cret", "acceptor", hello, response)
    assert.strictEqual(key.length, 32)
    assert.deepStrictEqual(key, sealingKeyOf("s3cret", "acceptor", hello, response))
    for (
      const other of [
        sealingKeyOf("s3cret", "initiator", hello, response),
        sealingKeyOf("s3creT", "acceptor", hello, response),
        sealingKeyOf("s3cret", "acceptor", identityBody(identity("a@h")), response),
        sealingKeyOf("s3cret", "acceptor", hello, identityBody(identity("b@h"))),
        proofOf("s3cret", "acceptor", hello, response)
      ]
    ) assert.notDeepEqual(other, key)
  })

  it("uses the highest common version", () => {
    assert.strictEqual(agreedVersion({ lowest: 1, highest: 3 }, { lowest: 2, highest: 5 }), 3)
    assert.strictEqual(agreedVersion({ lowest: 1, highest: 1 }, { lowest: 2, highest: 5 }), undefined)
    const [a, b] = [identity("a@h", { versions: { lowest: 1, highest: 2 } }), identity("b@h", { epoch: 5 })]
    assert.deepStrictEqual(peerOf(a, b), { name: "b@h", epoch: 5, version: 1 })
  })

  it("refuses another cluster and its own name before any proof", () => {
    const a = identity("a@h")
    assert.strictEqual(firstSight(a, identity("b@h")), undefined)
    assert.strictEqual(firstSight(a, identity("b@h", { cluster: "other" })), Refusal.Cluster)
    assert.strictEqual(firstSight(a, identity("a@h")), Refusal.Name)
    assert.strictEqual(firstSight(a, { ...a, nonce: randomBytes(32) }), Refusal.Myself)
  })
})
