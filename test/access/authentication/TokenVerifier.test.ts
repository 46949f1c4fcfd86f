// A differential test: TokenVerifier must judge random tokens as jose does with its own choice of keys.
import { Effect } from "effect"
import { CompactSign, createLocalJWKSet, jwtVerify } from "jose"
import { expect, it } from "vitest"
import { KeySet, secretKey } from "../../../src/access/tokens/KeySet.ts"
import { readToken } from "../../../src/access/tokens/Token.ts"
import { TokenVerifier } from "../../../src/access/tokens/TokenVerifier.ts"
import { bySecret, forge, keyPair, secret, sign } from "./tokens.ts"
import { Random } from "../../mqtt/generators.ts"

const now = 1_000
const pairs = await Promise.all(
  ["RS256", "PS384", "ES256", "ES256", "ES384", "ES512", "EdDSA"].map((one, index) => keyPair(one, `k${index}`))
)
const strangers = [await keyPair("ES256", "k2"), { algorithm: "HS256", privateKey: Buffer.alloc(32) }]
const keys = pairs.map(({ jwk }) => jwk)
const usual = {
  issuers: ["us"],
  audience: ["mqtt", "api"],
  kinds: ["access"],
  algorithms: [],
  leewayMillis: 0,
  secret: secretKey(secret),
  keys: new KeySet(keys),
  systemTime: () => now * 1_000
}
const judge = (text, options = {}) => {
  const token = readToken(text)
  return token?._tag === "Token" ? Effect.runPromise(new TokenVerifier({ ...usual, ...options }).check(token)) : token
}

const randomToken = async (random) => {
  const mostly = (value, ...others) => random.below(6) > 0 ? value : random.one(others)
  const time = (good) =>
    mostly(good, undefined, null, String(good), [good], ...[-6, -5, -4, 0, 1, 5, 6].map((by) => now + by))
  const key = mostly(random.one([...pairs, bySecret, { ...bySecret, algorithm: "HS512" }]), ...strangers, bySecret)
  const header = {
    alg: key.algorithm,
    kid: mostly(key.jwk?.kid, undefined, "k0", "k3", "unknown"),
    ...mostly({}, { jwk: key.jwk }, { typ: "JWT" }, { crit: ["more"], more: 1 })
  }
  const claims = {
    iss: mostly("us", undefined, "US", "us/", ["us"], 1),
    aud: mostly("mqtt", undefined, "api", ["x", "mqtt"], ["x"], [], "mqtt api", [["mqtt"]]),
    exp: time(now + 60),
    nbf: time(now - 60),
    iat: time(now - 60)
  }
  const text = await new CompactSign(Buffer.from(JSON.stringify(mostly(claims, claims, [claims], null))))
    .setProtectedHeader(header).sign(key.privateKey, { crit: { more: true } })
  const parts = text.split(".")
  const at = random.below(3)
  const flipped = Buffer.from(parts[at], "base64url")
  flipped[random.below(flipped.length)] ^= 1 << random.below(8)
  return mostly(
    text,
    parts.with(at, flipped.toString("base64url")).join("."),
    parts.with(at, "").join("."),
    text.slice(0, -4),
    `${text}AAAA`,
    `${text}.`,
    forge({ ...header, alg: "none" }, claims, undefined),
    forge({ ...header, alg: "HS256" }, claims, pairs[0].pem)
  )
}

it.each([1, 2])("accepts the same tokens as jose, with seed %i", async (seed) => {
  const random = new Random(seed)
  const jwks = createLocalJWKSet({ keys })
  let accepted = 0
  for (let round = 0; round < 400; round++) {
    const [text, leeway, requireExp] = [await randomToken(random), random.one([0, 5]), random.one([true, false])]
    const isValid = await jwtVerify(text, (header) => header.alg.startsWith("HS") ? secret : jwks(header), {
      issuer: usual.issuers,
      audience: usual.audience,
      clockTolerance: leeway,
      currentDate: new Date(now * 1_000),
      requiredClaims: requireExp ? ["exp"] : []
    }).then(() => true, () => false)
    const result = await judge(text, { leewayMillis: leeway * 1_000, requireExp })
    expect(result?._tag === "VerifiedToken", text).toBe(isValid)
    if (isValid) accepted++
  }
  expect(accepted).toBeGreaterThan(80)
  expect(accepted).toBeLessThan(320)
})

it("a wrong signature is a guess at a secret, but not at a public key, which may have been replaced", async () => {
  expect((await judge(await sign(strangers[0], {}, { kid: "k2" }))).signature).toBe("unchecked")
  expect((await judge(await sign(strangers[1], {}))).signature).toBe("forged")
})

const good = { iss: "us", aud: "mqtt" }

it.each([
  [{ exp: 1_000.5 }, 0, false],
  [{ exp: 1_000.75 }, 0, false],
  [{ exp: 1_000.875 }, 0, true],
  [{ exp: 1_000 }, 500, false],
  [{ exp: 1_000 }, 875, true],
  [{ nbf: 1_000.75 }, 0, true],
  [{ nbf: 1_000.875 }, 0, false],
  [{ nbf: 1_001 }, 250, true],
  [{ nbf: 1_001 }, 125, false]
])("counts parts of a second: %j with a leeway of %i ms", async (times, leewayMillis, isValid) => {
  const result = await judge(await sign(bySecret, { ...good, ...times }), { leewayMillis, systemTime: () => 1_000_750 })
  expect(result._tag).toBe(isValid ? "VerifiedToken" : "TokenRefusal")
})

it("refuses the extension b64, which jose knows", async () => {
  expect((await judge(forge({ alg: "HS256", crit: ["b64"], b64: true }, good, secret))).reason).toContain("crit")
})

it("takes a key whose JWK has a leading zero in its modulus", async () => {
  const { jwk } = pairs[0]
  const padded = new KeySet([{
    ...jwk,
    n: Buffer.concat([Buffer.of(0), Buffer.from(jwk.n, "base64url")]).toString("base64url")
  }])
  expect((await judge(await sign(pairs[0], good), { keys: padded }))._tag).toBe("VerifiedToken")
})
