// The decision about an address. The names have a resolver of the test, and nothing here opens a connection.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { isIP } from "node:net"
import { outbound } from "../../../src/config/sections/outbound.ts"
import { machineAddresses } from "../../../src/base/platform/network.ts"
import {
  type DialLimits,
  DialRefused,
  limitedTo,
  markManagementPort,
  refusalOf,
  type Resolver
} from "../../../src/base/platform/outbound/addressGuard.ts"

const usual: DialLimits = { ...outbound.defaults, ownPorts: [18083] }

const reasonFor = (host: string, port = 80, more: Partial<DialLimits> = {}): string =>
  refusalOf({ ...usual, ...more }, { host, port })?.message ?? "allowed"

describe("by default", () => {
  it.each([
    ...["169.254.0.1", "169.254.169.254", "fe80::1", "FEBF::1", "fe80::1%eth0", "fd00:ec2::254", "100.100.100.200"],
    ...["::ffff:169.254.0.1", "::ffff:a9fe:1", "0:0:0:0:0:FFFF:A9FE:0001", "64:ff9b::a9fe:a9fe"]
  ])("%s is refused", (host) => {
    assert.include(reasonFor(host), "outbound.link_local")
    assert.strictEqual(reasonFor(host, 80, { linkLocal: true }), "allowed")
  })

  it.each(["127.0.0.1", "::1", "10.0.0.1", "169.253.255.255", "169.255.0.0", "2001:db8::1", "fd00::1"])(
    "%s is allowed",
    (host) => assert.strictEqual(reasonFor(host), "allowed")
  )

  it("a management port is refused at each address of this machine, and only there", () => {
    const own = machineAddresses().filter((host) => reasonFor(host) === "allowed")
    for (const host of ["127.0.0.1", "127.9.9.9", "::1", "0.0.0.0", "::", "::ffff:127.0.0.1", "::ffff:0:0", ...own]) {
      assert.include(reasonFor(host, 18083), "outbound.management_ports", host)
      assert.strictEqual(reasonFor(host, 18083, { managementPorts: true }), "allowed")
    }
    assert.strictEqual(reasonFor("192.0.2.77", 18083), "allowed")
  })

  it("a management port that the system has chosen is refused while it is open", () => {
    const whileOpen = Effect.runSync(Effect.scoped(Effect.map(markManagementPort(7), () => reasonFor("::1", 7))))
    assert.include(whileOpen, "outbound.management_ports")
    assert.strictEqual(reasonFor("::1", 7), "allowed")
  })

  it("a Unix socket is refused", () => {
    assert.instanceOf(refusalOf(usual, { path: "/socket" }), DialRefused)
    assert.isUndefined(refusalOf({ ...usual, unixSockets: true }, { path: "/socket" }))
  })

  it("a broker next door may be link-local, but a metadata service is no broker", () => {
    assert.strictEqual(reasonFor("169.254.7.7", 1883, { allowsNeighbours: true }), "allowed")
    assert.include(reasonFor("169.254.169.254", 1883, { allowsNeighbours: true }), "outbound.link_local")
  })
})

it("deny takes precedence over allow, and allow does not lift the other limits", () => {
  const lists = { allow: ["10.0.0.0/8", "169.254.0.0/16", "127.0.0.1"], deny: ["10.1.0.0/16", "127.0.0.0/8"] }
  assert.strictEqual(reasonFor("10.0.0.1", 80, lists), "allowed")
  for (const host of ["10.1.0.1", "::ffff:a01:1", "0.0.0.0"]) {
    assert.include(reasonFor(host, 80, lists), "outbound.deny")
  }
  assert.include(reasonFor("11.0.0.1", 80, lists), "outbound.allow")
  assert.include(reasonFor("169.254.0.1", 80, lists), "outbound.link_local")
})

describe("a name", () => {
  /** Each call takes the next response of the name server, and returns what the socket would get. */
  const lookups = (...responses: Array<ReadonlyArray<string>>) => {
    const resolve: Resolver = (_, done) =>
      done(null, (responses.shift() ?? []).map((address) => ({ address, family: isIP(address) })))
    const limited = limitedTo(usual, { host: "db.example", port: 80 }, resolve)
    return (all: boolean): unknown => {
      let given: unknown
      if ("lookup" in limited) {
        limited.lookup?.("db.example", { all }, (error, found) => given = error?.message ?? found)
      }
      return given
    }
  }

  it("gives the socket only its allowed addresses", () => {
    const lookup = lookups(["169.254.0.1", "10.0.0.1", "fe80::1"], ["169.254.0.1", "10.0.0.1"])
    assert.deepStrictEqual(lookup(true), [{ address: "10.0.0.1", family: 4 }])
    assert.strictEqual(lookup(false), "10.0.0.1")
  })

  it("is checked again for each connection", () => {
    const lookup = lookups(["10.0.0.1"], ["169.254.0.1"])
    assert.strictEqual(lookup(false), "10.0.0.1")
    assert.match(String(lookup(false)), /^db\.example: 169\.254\.0\.1:80 is a link-local/)
  })
})
