// The formats of certificates, keys and CRLs, as openssl and keytool write them.
import { assert, describe, it } from "@effect/vitest"
import { Effect, Result } from "effect"
import { execFileSync, spawnSync } from "node:child_process"
import { createPrivateKey } from "node:crypto"
import { readFileSync, writeFileSync } from "node:fs"
import { decodeKey, decodePem } from "../../../src/base/platform/decodePem.ts"
import { pemBlocks, privateKeyIn } from "../../../src/base/platform/pem.ts"
import { checkedPair } from "../../../src/base/platform/TlsContext.ts"
import { certificates, opensslMissing } from "../../support/certificates.ts"

const text = (name: string) => certificates().text(name)
const shell = (command: string) =>
  execFileSync("sh", ["-c", command], { cwd: certificates().folder, stdio: ["ignore", "pipe", "pipe"] })
const pemOf = (bytes: Uint8Array | string, passphrase?: string) =>
  Result.getOrThrow(decodePem(Buffer.from(bytes), passphrase))
const errorOf = (bytes: Uint8Array | string, passphrase?: string) =>
  Result.getOrThrow(Result.flip(decodeKey(Buffer.from(bytes), passphrase)))
const chainIn = (pem: string) => pemBlocks(pem, "CERTIFICATE").map((block) => `${block}\n`)
const keyIn = (pem: string) => createPrivateKey(privateKeyIn(pem) ?? "").export({ type: "pkcs8", format: "pem" })

/** Runs the command of an error on the file, as the operator would. */
const converted = (bytes: Buffer, command: RegExp, more: string): Buffer => {
  writeFileSync(certificates().file("given"), bytes)
  const [found = "false"] = command.exec(errorOf(bytes).message) ?? []
  shell(`rm -f new; ${found.replace("FILE", "given").replace("NEW", "new")} ${more}`)
  return readFileSync(certificates().file("new"))
}

const pkcs12 = "openssl pkcs12 -export -in server.crt -inkey server.key -certfile ca.crt"
const keytoolMissing = spawnSync("keytool", ["-help"]).error !== undefined

describe.skipIf(opensslMissing)("a file", () => {
  it.each([
    ["openssl x509 -in server.crt -outform der", "cat server.crt"],
    ["openssl x509 -in server.crt -outform der; openssl x509 -in ca.crt -outform der; echo", "cat server.crt ca.crt"],
    ["openssl crl -in crl.pem -outform der", "cat crl.pem"],
    ["openssl crl -in crl-empty.pem -outform der", "cat crl-empty.pem"],
    ["openssl ec -in server.key -outform der", "openssl ec -in server.key"],
    ["openssl pkcs8 -topk8 -nocrypt -in server.key -outform der", "openssl pkey -in server.key"],
    ["openssl pkey -in server.key -pubout -outform der", "openssl pkey -in server.key -pubout"],
    ["openssl genpkey -algorithm ed25519 | tee ed.key | openssl pkey -outform der", "cat ed.key"],
    [
      "openssl genrsa 1024 | tee rsa.key | openssl rsa -traditional -outform der",
      "openssl rsa -traditional -in rsa.key"
    ],
    ["openssl crl2pkcs7 -nocrl -certfile ca.crt -certfile server.crt", "cat server.crt ca.crt; echo"],
    ["openssl crl2pkcs7 -in crl.pem -certfile ca.crt -outform der", "cat ca.crt crl.pem"],
    ["openssl x509 -in ca.crt -trustout -addtrust serverAuth -setalias ours", "cat ca.crt"],
    ["grep -v -- ----- ca.crt", "cat ca.crt"],
    ["cat server.crt ca.crt | tr -d '\\n'", "cat server.crt; echo; cat ca.crt"],
    ["sed 's/$/\\\\n/' ca.crt | tr -d '\\n' | sed 's/..$//'", "cat ca.crt"]
  ])("from `%s` is read", (given, expected) => {
    const lines = (pem: string) => pem.split("\n").filter((line) => line !== "")
    assert.deepStrictEqual(lines(pemOf(shell(given))), lines(shell(expected).toString()))
  })

  it.each([["", undefined], ["", "grüße"], ["-legacy", "secret"]])(
    "in PKCS #12 %s gives chain and key: %s",
    (how, secret) => {
      const pem = pemOf(shell(`${pkcs12} ${how} -passout pass:${secret ?? ""}`), secret)
      assert.deepStrictEqual(chainIn(pem), [text("server.crt"), text("ca.crt")])
      assert.strictEqual(keyIn(pem), keyIn(text("server.key")))
    }
  )

  it.each([
    pkcs12,
    `${pkcs12} -legacy`,
    "openssl pkcs8 -topk8 -in server.key",
    "openssl pkcs8 -topk8 -in server.key -outform der",
    "openssl ec -aes128 -in server.key",
    "cat server.crt; openssl pkcs8 -topk8 -in server.key"
  ])("from `%s` needs its passphrase, or the command in the error", (command) => {
    const bytes = shell(`${command} -passout pass:secret`)
    assert.deepStrictEqual([errorOf(bytes).isLocked, errorOf(bytes, "wrong").isLocked], [true, true])
    assert.strictEqual(keyIn(pemOf(bytes, "secret")), keyIn(text("server.key")))
    assert.strictEqual(keyIn(pemOf(converted(bytes, /openssl .*/, "-passin pass:secret"))), keyIn(text("server.key")))
  })

  it("with the CA before the certificate is refused for its order", async () => {
    const pair = { certificate: text("ca.crt") + text("server.crt"), key: text("server.key") }
    assert.include(
      (await Effect.runPromise(Effect.flip(checkedPair("certificate", pair)))).message,
      "Put that one first"
    )
  })

  it("with a certificate may have a locked key that nobody needs", () => {
    const both = shell("cat server.crt; openssl pkcs8 -topk8 -in server.key -passout pass:secret")
    assert.deepStrictEqual(chainIn(pemOf(both)), [text("server.crt")])
  })

  it.each([
    "openssl pkcs12 -export -nokeys -in ca.crt -passout pass:",
    "openssl x509 -in ca.crt -trustout -addreject serverAuth",
    "openssl x509 -in ca.crt -trustout -addtrust emailProtection"
  ])("from `%s` is refused with a command that converts it", (command) => {
    const bytes = converted(shell(command), /openssl .*/, "-passin pass:")
    assert.deepStrictEqual(chainIn(pemOf(bytes)), [text("ca.crt")])
  })

  it.each([
    ["openssl req -new -key server.key -subj /CN=x", /signing request/],
    ["openssl req -new -key server.key -subj /CN=x -outform der", /signing request/],
    ["openssl crl -in crl.pem -outform der | head -c 150", /DER, but cut/]
  ])("from `%s` is named", (command, name) => assert.match(errorOf(shell(command)).message, name))

  it.skipIf(keytoolMissing)("in Java's format is refused with commands that convert it", () => {
    shell(`${pkcs12} -passout pass:secret -out java.p12`)
    const passwords = "-srcstorepass secret -deststorepass secret"
    shell(`keytool -importkeystore -srckeystore java.p12 -destkeystore java.jks -deststoretype jks ${passwords}`)
    const bytes = shell("cat java.jks")
    const withKey = converted(bytes, /keytool -importkeystore.*pkcs12/, passwords)
    assert.strictEqual(keyIn(pemOf(withKey, "secret")), keyIn(text("server.key")))
    assert.include(chainIn(pemOf(converted(bytes, /keytool -list.*NEW/, "-storepass secret"))), text("ca.crt"))
  })
})
