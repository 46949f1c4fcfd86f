// The list of checks that every CONNECT passes: what each of them refuses, with which reason code, and in which order
// they stand.
import { Deferred, Effect } from "effect"
import { assert, describe, it } from "vitest"
import { Authentication } from "../../../src/access/authentication/Authentication.ts"
import type { Authenticator, AuthResult } from "../../../src/access/authentication/Authenticator.ts"
import { FailureGuard } from "../../../src/access/authentication/FailureGuard.ts"
import { Bans } from "../../../src/access/bans/Bans.ts"
import { Scram } from "../../../src/access/scram/Scram.ts"
import { defaultSettings } from "../../../src/app/settings/catalog.ts"
import { defaultListener, type ListenerSettings, type Settings } from "../../../src/config/Settings.ts"
import { suspended } from "../../../src/access/tenants/TenantGate.ts"
import { checkConnect, connectChecks } from "../../../src/broker/connection/connect/checks.ts"
import { ConnectAttempt, type Connecting } from "../../../src/broker/connection/connect/ConnectAttempt.ts"
import { Ledger } from "../../../src/metrics/ledger/Ledger.ts"
import { Counters } from "../../../src/metrics/Counters.ts"
import { EventLog } from "../../../src/metrics/EventLog.ts"
import type { Connect, Will } from "../../../src/mqtt/Packet.ts"
import { TopicTable } from "../../../src/mqtt/TopicTable.ts"
import { Scheduler } from "../../../src/base/otp/Scheduler.ts"
import { DelayedMessages } from "../../../src/broker/publish/delayed/DelayedMessages.ts"
import { TopicRewriter } from "../../../src/broker/publish/TopicRewriter.ts"
import { Retainer } from "../../../src/broker/retain/Retainer.ts"
import { noMarks, Router } from "../../../src/broker/router/Router.ts"
import { Journal } from "../../../src/store/Journal.ts"
import { fakePublish } from "../publish/fakes.ts"

const will: Will = {
  topic: "will",
  payload: new Uint8Array(),
  qos: 0,
  retain: false,
  delayIntervalSeconds: 0,
  properties: null
}

const connect: Connect = {
  _tag: "Connect",
  protocolVersion: 5,
  cleanStart: true,
  keepAliveSeconds: 0,
  clientId: "c",
  username: "ann",
  password: undefined,
  will,
  sessionExpiryInterval: undefined,
  receiveMaximum: 65_535,
  maximumPacketSize: 1_000_000,
  topicAliasMaximum: 0,
  requestResponseInformation: false,
  requestProblemInformation: true,
  userProperties: [],
  authenticationMethod: undefined,
  authenticationData: undefined,
  bridge: false
}

/** All that the checks look at. */
interface Scene {
  readonly connect: Connect
  readonly will: Will
  readonly refusal: Connecting["refusal"]
  readonly socket: Connecting["socket"]
  readonly listener: ListenerSettings
  readonly limits: Partial<Settings["connection"]>
  readonly banned: ReadonlyArray<readonly ["client_id" | "user_name" | "address", string]>
  readonly revoked: ReadonlySet<string>
  readonly isDisabled?: () => boolean
  readonly isSuspended?: true
  readonly isWithdrawn?: () => boolean
  readonly result: ReturnType<Authenticator["check"]>
  readonly hook: Connecting["services"]["clientHooks"]["connecting"]
}

const allowed: AuthResult = { _tag: "Allow", superuser: false, userName: "ann" }

const good: Scene = {
  connect,
  will,
  refusal: undefined,
  socket: { remoteAddress: "10.0.0.1" },
  listener: defaultListener,
  limits: {},
  banned: [],
  revoked: new Set(),
  result: allowed,
  hook: null
}

const attemptIn = (scene: Scene, wake = () => {}): ConnectAttempt => {
  const settings: Settings = { ...defaultSettings, connection: { ...defaultSettings.connection, ...scene.limits } }
  const counters = new Counters()
  const log = new EventLog(() => {}, () => 0, 1)
  const scheduler = new Scheduler({ onDefect: (defect) => assert.fail(String(defect)) })
  const authenticator: Authenticator = {
    name: "test",
    cacheable: false,
    check: () => scene.result,
    stillAllows: () => scene.isWithdrawn?.() !== true
  }
  const chain = new Authentication([authenticator], {
    ...settings.authentication,
    unknownClientReason: () => "nobody",
    guard: new FailureGuard(settings.authentication),
    now: () => 0,
    counters,
    log,
    fork: (effect) => {
      const fiber = Effect.runFork(effect)
      return () => fiber.interruptUnsafe()
    }
  })
  const journal = new Journal({ scheduler, counters, enabled: false })
  const bans = new Bans(settings.bans, { journal, counters, log, now: () => 0 })
  for (const [kind, value] of scene.banned) {
    bans.list.put({ kind, value, reason: "", by: "test", since: 0, until: Infinity })
  }
  const scram = new Scram(journal, settings.auth_scram, () => undefined, new Uint8Array(32))
  const clientHooks = { connecting: scene.hook, subscribing: null }
  const marks = { ...noMarks, isOwnName: (name: string) => name === "7f3a9c01" }
  const router = new Router({ scheduler, marks, subscriptionsOfSessions: () => [] })
  const parts = { journal, counters, log, topics: new TopicTable({ slots: 2 }) }
  const delayed = new DelayedMessages({
    ...parts,
    retainer: new Retainer({ scheduler, settings: settings.retain }),
    leaks: { withEpoch: (subject: object) => subject },
    ledger: new Ledger()
  }, settings.delayed)
  const rewriter = new TopicRewriter(
    { ...parts, clock: { toSystemTime: (at) => at }, delayed, direct: fakePublish().publish },
    settings
  )
  const services = {
    cluster: {},
    authentication: {
      chain,
      // With tenants, the ban of a client id waits for the login.
      tenantGate: scene.isSuspended &&
        {
          isInUse: scene.banned.length === 0,
          needsPlugin: () => false,
          sourceOf: () => undefined,
          identify: (login) => login,
          afterPlugins: (subject) => subject,
          refusalAt: () => suspended
        },
      refusalOfUser: () => scene.isDisabled?.() ? { reasonCode: 0x87, reason: "disabled" } : undefined
    },
    bans,
    clientCertificates: { noteUse: () => {}, isRevoked: ({ id }: { id: string }) => scene.revoked.has(id) },
    clientHooks,
    counters,
    rewriter,
    log,
    router,
    scheduler,
    scram,
    settings
  }
  const { refusal, socket } = scene
  return new ConnectAttempt({ ...scene.connect, will: scene.will }, scene.listener, { services, socket, refusal, wake })
}

interface Violation {
  /** The function in the list that refuses it. */
  readonly check: string
  readonly put: (scene: Scene) => Scene
  readonly reasonCode: number
  readonly reason: RegExp
}

const onListener = (change: Partial<ListenerSettings>) => (scene: Scene): Scene => ({
  ...scene,
  listener: { ...scene.listener, ...change }
})
const withLimits = (limits: Scene["limits"], change: Partial<Will> = {}) => (scene: Scene): Scene => ({
  ...scene,
  limits: { ...scene.limits, ...limits },
  will: { ...scene.will, ...change }
})
const returning = (result: Scene["result"]) => (scene: Scene): Scene => ({ ...scene, result })
const banning = (...ban: Scene["banned"][number]) => (scene: Scene): Scene => ({
  ...scene,
  banned: [...scene.banned, ban]
})
const certificate = (commonName: string) => (scene: Scene): Scene => ({
  ...scene,
  socket: {
    ...scene.socket,
    peerCertificate: {
      commonName,
      distinguishedName: `CN=${commonName}`,
      id: commonName,
      expiresAt: Infinity,
      clockOffset: 0,
      chain: { cas: [], sent: [] }
    }
  }
})
const both = (...changes: ReadonlyArray<Violation["put"]>) => (scene: Scene): Scene =>
  changes.reduce((changed, change) => change(changed), scene)

/** In the order of the checks. A scene can have a violation and all later ones at the same time. */
const violations: ReadonlyArray<Violation> = [
  {
    check: "checkListener",
    put: (scene) => ({ ...scene, refusal: { reasonCode: 0x97, reason: "listeners.tcp.max_connections" } }),
    reasonCode: 0x97,
    reason: /^listeners\.tcp\.max_connections$/
  },
  {
    check: "checkAddress",
    put: (scene) => ({ ...scene, socket: { ...scene.socket, remoteAddress: "" } }),
    reasonCode: 0x87,
    reason: /^its address is not known any more$/
  },
  {
    check: "checkTrust",
    put: both(certificate("lost"), (scene) => ({ ...scene, revoked: new Set(["lost"]) })),
    reasonCode: 0x87,
    reason: /^the client certificate was revoked$/
  },
  {
    check: "takeCertificateName",
    put: both(onListener({ certificateAs: "user_name_cn" }), certificate("")),
    reasonCode: 0x87,
    reason: /^the client certificate has no common name, which certificate_as = user_name_cn needs$/
  },
  {
    check: "checkClientIdLength",
    put: (scene) => ({
      ...scene,
      connect: { ...scene.connect, clientId: "c".repeat(65_535) },
      limits: { ...scene.limits, maxClientIdLength: 100 }
    }),
    reasonCode: 0x85,
    reason: /connection\.max_client_id_length/
  },
  {
    check: "assignClientId",
    put: (scene) => ({
      ...scene,
      connect: { ...scene.connect, protocolVersion: 4, cleanStart: false, clientId: "" }
    }),
    reasonCode: 0x85,
    reason: /^empty client id$/
  },
  { check: "checkWillQoS", put: withLimits({ maximumQoS: 1 }, { qos: 2 }), reasonCode: 0x9b, reason: /maximum_qos/ },
  {
    check: "checkWillRetain",
    put: withLimits({ retainAvailable: false }, { retain: true }),
    reasonCode: 0x9a,
    reason: /retain_available/
  },
  {
    check: "checkWillTopic",
    put: withLimits({ maxTopicLevels: 2 }, { topic: "a/b/c" }),
    reasonCode: 0x90,
    reason: /max_topic_levels/
  },
  {
    check: "checkControlCharacters",
    put: withLimits({ refusesControl: true }, { topic: "a\tb" }),
    reasonCode: 0x90,
    reason: /^the will topic has/
  },
  { check: "checkBans", put: banning("client_id", "c"), reasonCode: 0x8a, reason: /^banned: client_id c$/ },
  {
    check: "authenticate",
    put: returning({ _tag: "Deny", reasonCode: 0x86, reason: "wrong password" }),
    reasonCode: 0x86,
    reason: /^wrong password$/
  },
  {
    check: "checkGivenClientId",
    put: returning({ ...allowed, clientId: "" }),
    reasonCode: 0x85,
    reason: /^test gives it a client id that is empty/
  },
  {
    check: "checkOwnBridge",
    put: (scene) => ({ ...scene, connect: { ...scene.connect, userProperties: [["emqttd-bridge", "7f3a9c01"]] } }),
    reasonCode: 0x9c,
    reason: /^the bridge has reached its own broker/
  },
  {
    check: "checkBans",
    put: both(banning("user_name", "a/b"), returning({ ...allowed, userName: "a/b" })),
    reasonCode: 0x8a,
    reason: /^banned: user_name a\/b$/
  },
  {
    check: "checkUser",
    put: (scene) => ({ ...scene, isDisabled: () => true }),
    reasonCode: 0x87,
    reason: /^disabled$/
  },
  {
    check: "askPlugins",
    put: (scene) => ({ ...scene, hook: (_, done) => done({ reasonCode: 0x87, reason: "not you" }) }),
    reasonCode: 0x87,
    reason: /^not you$/
  },
  {
    check: "checkUser",
    put: (scene) => {
      let isDisabled = false
      return { ...scene, isDisabled: () => isDisabled, hook: (_, done) => (isDisabled = true, done(undefined)) }
    },
    reasonCode: 0x87,
    reason: /^disabled$/
  },
  {
    check: "checkStillAllowed",
    put: (scene) => {
      let isWithdrawn = false
      const hook: Scene["hook"] = (client, done) => {
        isWithdrawn = true
        return scene.hook === null ? done(undefined) : scene.hook(client, done)
      }
      return { ...scene, isWithdrawn: () => isWithdrawn, hook }
    },
    reasonCode: 0x87,
    reason: /^test does not allow it any more$/
  },
  {
    check: "checkTrust",
    put: both(certificate("late"), (scene) => {
      const revoked = new Set<string>()
      return { ...scene, revoked, hook: (_, done) => (revoked.add("late"), done(undefined)) }
    }),
    reasonCode: 0x87,
    reason: /^the client certificate was revoked$/
  },
  {
    check: "chooseMountpoint",
    put: both(onListener({ mountpoint: "%u/" }), returning({ ...allowed, userName: "a/b" })),
    reasonCode: 0x86,
    reason: /^no name for listeners\.\w+\.mountpoint: empty, with/
  },
  { check: "checkTenant", put: (scene) => ({ ...scene, isSuspended: true }), reasonCode: 0x8a, reason: /suspended/ },
  {
    check: "checkWillDestination",
    put: (scene) => ({ ...scene, will: { ...scene.will, topic: "$delayed/soon" } }),
    reasonCode: 0x90,
    reason: /^the will topic: expected \$delayed\/SECONDS\/TOPIC/
  },
  {
    check: "mountWill",
    put: onListener({ mountpoint: "m".repeat(65_535) }),
    reasonCode: 0x90,
    reason: /^the will topic is too long for the mount point$/
  },
  {
    check: "checkConnackSize",
    put: (scene) => ({ ...scene, connect: { ...scene.connect, maximumPacketSize: 3 } }),
    reasonCode: 0x95,
    reason: /^CONNACK is larger/
  }
]

const refusalIn = (scene: Scene) => {
  const attempt = attemptIn(scene)
  const result = checkConnect(attempt)
  assert.isDefined(result, "all checks have passed")
  return { ...result, check: connectChecks[attempt.passed]?.name }
}

describe("the checks of CONNECT", () => {
  for (const { check, put, reason, reasonCode } of violations) {
    it(`${check} refuses with 0x${reasonCode.toString(16)}: ${reason.source}`, () => {
      const refusal = refusalIn(put(good))
      assert.deepInclude(refusal, { check, reasonCode })
      assert.match(refusal.reason, reason)
    })
  }

  it("run in their order: of several violations the client hears the first", () => {
    for (const [index, { check, reason, reasonCode }] of violations.entries()) {
      const scene = both(...violations.slice(index).reverse().map(({ put }) => put))(good)
      const refusal = refusalIn(scene)
      assert.deepInclude(refusal, { check, reasonCode })
      assert.match(refusal.reason, reason)
    }
  })

  it("have a test each, but for those that refuse nobody", () => {
    const refusing = connectChecks.map(({ name }) => name).filter((name) =>
      !["noteCertificate", "limitSessionExpiry", "limitKeepAlive"].includes(name)
    )
    assert.deepStrictEqual(refusing, violations.map(({ check }) => check))
  })

  it("tell the client less than the log where authentication refuses", () => {
    const scene = returning({ _tag: "Deny", reasonCode: 0x86, reason: "no user ann in the file etc/passwd" })(good)
    assert.strictEqual(refusalIn(scene).reasonForClient, "Bad User Name Or Password")
  })

  it("[MQTT5-4.12.0-1] refuse an authentication method that is not offered", () => {
    const scene = { ...good, connect: { ...connect, authenticationMethod: "GS2-KRB5" } }
    assert.deepInclude(refusalIn(scene), { check: "authenticate", reasonCode: 0x8c })
  })

  it("stop at authentication until it has responded, and go on from there", async () => {
    const result = Deferred.makeUnsafe<AuthResult>()
    const responded = Promise.withResolvers<void>()
    const attempt = attemptIn(returning(Deferred.await(result))(good), responded.resolve)
    assert.deepInclude(checkConnect(attempt), { _tag: "Awaited" })
    assert.isTrue(attempt.isAwaited)
    assert.strictEqual(connectChecks[attempt.passed]?.name, "authenticate")
    Deferred.doneUnsafe(result, Effect.succeed(allowed))
    await responded.promise
    assert.isTrue(attempt.hasResult)
    assert.isUndefined(checkConnect(attempt))
    assert.strictEqual(attempt.passed, connectChecks.length)
  })
})

describe("a CONNECT that passes all checks", () => {
  const passed = (scene: Scene): ConnectAttempt => {
    const attempt = attemptIn(scene)
    assert.isUndefined(checkConnect(attempt))
    return attempt
  }

  it("[MQTT5-3.1.3-6] gets a client id where it has none", () => {
    const { clientId, connect: { clientId: own } } = passed({ ...good, connect: { ...connect, clientId: "" } })
    assert.match(clientId, /^emqttd-/)
    assert.strictEqual(own, "")
  })

  it("has the names that its certificate and authentication give it", () => {
    const scene = both(
      certificate("device"),
      onListener({ certificateAs: "user_name_cn", mountpoint: "%u/" }),
      returning({ _tag: "Allow", superuser: true, clientId: "d" })
    )(good)
    const { connect: { username, will }, mount: { mountpoint }, subject } = passed(scene)
    assert.deepInclude(subject, { clientId: "d", userName: "device", superuser: true, by: "test" })
    assert.deepStrictEqual([username, mountpoint, will?.topic], ["device", "device/", "device/will"])
  })

  it("has no user name that nothing has checked", () => {
    assert.isUndefined(passed(returning({ _tag: "Allow", superuser: false })(good)).subject.userName)
  })

  it("gets a session expiry and a keep alive within the limits", () => {
    const scene = withLimits({ maxKeepAliveSeconds: 60 })(good)
    const asked = { ...connect, sessionExpiryInterval: 10, keepAliveSeconds: 0 }
    const { expiryMillis, keepAliveSeconds } = passed({ ...scene, connect: asked })
    assert.deepStrictEqual([expiryMillis, keepAliveSeconds], [10_000, 60])
  })
})
