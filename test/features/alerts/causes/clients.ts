import { Effect, Exit, Scope } from "effect"
import { chmodSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import {
  accessDenied,
  authenticatorFailing,
  clientsLockedOut,
  localClientRefused,
  strangersRefused
} from "../../../../src/access/alerts.ts"
import { exportTelemetry } from "../../../../src/features/telemetry/exportTelemetry.ts"
import { openTelemetrySettings } from "../../../../src/features/telemetry/openTelemetry.ts"
import {
  clientLoop,
  clientsReconnecting,
  clientStuck,
  controlCharacter
} from "../../../../src/broker/connection/alerts.ts"
import { addressLimit } from "../../../../src/broker/listener/alerts.ts"
import { clientIdTaken } from "../../../../src/broker/session/alerts.ts"
import { settingsWarning } from "../../../../src/manage/config/alerts.ts"
import { deviceListFull } from "../../../../src/features/devices/alerts.ts"
import { contextOfParts } from "../../../../src/manage/feature/parts.ts"
import { telemetryFailing } from "../../../../src/manage/node/alerts.ts"
import {
  clientLimit,
  harmlessLimit,
  insecureSetup,
  setupProblem,
  tenantQuota,
  upkeepFailed
} from "../../../../src/metrics/generalAlerts.ts"
import { eventually } from "../../../support/eventually.ts"
import { addTenant, loginOf } from "../../tenants/support.ts"
import type { Cause, Scene } from "../Cause.ts"
import { addUser, behindProxy, connectFrom, leave, login, openFrom, refusedFrom, withUsers } from "../logins.ts"

const [internet, lan] = ["203.0.113.7", "10.0.0.7"]
const forAll = (toml = "") => behindProxy(`access.anonymous = "anywhere"\n${toml}`)
const waitingOut = ({ pass }: Scene) => () => pass(6 * 60_000)

/** Returns the URL of a service that fails. */
const respondingWith = async (status: number): Promise<string> => {
  const server = createServer((request, response) => request.resume().on("end", () => response.writeHead(status).end()))
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => void server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
}

const atQuota = (address: string): Cause["cause"] => async ({ start }) => {
  const inner = await start(forAll("quotas.connections = 1"))
  await connectFrom(inner, address, { clientId: "one" })
  await refusedFrom(inner, address, { clientId: "two" })
  return { subject: "quotas.connections", message: /quota exceeded/, count: 1 }
}

export const causes: ReadonlyArray<Cause> = [{
  kind: clientsLockedOut,
  cause: async ({ pass, start }) => {
    const inner = await start(withUsers())
    const password = await addUser(inner, "pump")
    for (let attempt = 0; attempt < 3; attempt++) {
      await pass(120_000)
      await refusedFrom(inner, lan, login("pump-1", "pump", "old"))
    }
    const end = () => connectFrom(inner, lan, login("pump-1", "pump", password))
    return { message: /^1 client cannot connect: pump-1\. Why: wrong password/, count: 1, end }
  }
}, {
  kind: localClientRefused,
  cause: async (scene) => {
    const inner = await scene.start(behindProxy(`authentication.links = ["users", "anonymous"]`))
    await refusedFrom(inner, "127.0.0.1", { clientId: "backup-script" })
    return { message: /1 local connection without a user name: backup-script\./, count: 1, end: waitingOut(scene) }
  }
}, {
  kind: clientIdTaken,
  cause: async ({ pass, start }) => {
    const inner = await start(withUsers())
    const [shared, own] = [await addUser(inner, "fleet"), await addUser(inner, "pump")]
    const kept = { clean: false, properties: { sessionExpiryInterval: 86_400 } }
    await leave(inner, await connectFrom(inner, lan, { ...login("pump-1", "fleet", shared), ...kept }))
    await refusedFrom(inner, lan, login("pump-1", "pump", own))
    const message = /^The session belongs to the user fleet, so the broker has refused the user pump\./
    return { subject: "pump-1", message, count: 1, end: () => pass(61 * 60_000) }
  }
}, {
  kind: deviceListFull,
  cause: async (scene) => {
    const inner = await scene.start(forAll("devices.max_devices = 2"))
    for (const clientId of ["old", "old", "new"]) {
      await leave(inner, await connectFrom(inner, lan, { clientId }))
    }
    return { subject: "devices.max_devices", message: /not remembered 1 device/, count: 1, end: waitingOut(scene) }
  }
}, {
  kind: strangersRefused,
  cause: async (scene) => {
    const inner = await scene.start(withUsers())
    for (const password of ["a", "b", "c"]) await refusedFrom(inner, internet, login("scan", "admin", password))
    return { message: /refused 3 connections .* from 203\.0\.113\.7/, count: 3, end: waitingOut(scene) }
  }
}, {
  kind: accessDenied,
  cause: async (scene) => {
    const client = await connectFrom(await scene.start(forAll()), lan, { clientId: "meter" })
    for (let sent = 0; sent < 5; sent++) await client.publish("$SYS/forbidden")
    return { message: /^1 client cannot .*: meter\. Why: message to \$SYS\/forbidden denied/, end: waitingOut(scene) }
  }
}, {
  kind: authenticatorFailing,
  cause: async ({ start }) => {
    const url = await respondingWith(503)
    const inner = await start(behindProxy(`authentication.links = ["http"]\nauth_http.auth_req = "${url}"`))
    await refusedFrom(inner, lan, login("pump-1", "pump", "secret"))
    return { message: /^authenticator failed: .*503/ }
  }
}, {
  kind: clientLoop,
  cause: async (scene) => {
    const inner = await scene.start(forAll())
    for (let turn = 0; turn < 6; turn++) await connectFrom(inner, `10.0.0.${1 + turn % 2}`, { clientId: "twin" })
    return { subject: "twin", message: /^5 connections lost\. .*the same client id/, count: 5, end: waitingOut(scene) }
  }
}, {
  kind: clientsReconnecting,
  cause: async (scene) => {
    const inner = await scene.start(forAll())
    for (let turn = 1; turn <= 3; turn++) {
      ;(await connectFrom(inner, internet, { clientId: "phone" })).drop()
      await eventually("it is gone", () => inner.broker.counters.clients_disconnected_total === turn)
    }
    return { message: /^1 client lost several connections .*: phone\./, end: waitingOut(scene) }
  }
}, {
  kind: clientStuck,
  cause: async (scene) => {
    const client = await connectFrom(await scene.start(forAll("connection.receive_maximum = 2")), lan, {
      clientId: "a"
    })
    for (const messageId of [1, 2]) {
      client.send({
        cmd: "publish",
        topic: "$SYS/forbidden",
        payload: "",
        qos: 2,
        messageId,
        dup: false,
        retain: false
      })
      await client.receive("pubrec", { reasonCode: 0x87 })
    }
    return { subject: "a", message: /^1 connection may be stuck/, end: waitingOut(scene) }
  }
}, {
  kind: controlCharacter,
  cause: async (scene) => {
    const inner = await scene.start(forAll("connection.refuse_control_characters = false"))
    await (await connectFrom(inner, lan, { clientId: "switch" })).publish("a\tb", "on", { qos: 1 })
    return { subject: 'topic "a\\tb"', message: /Its publisher is "switch"/, end: waitingOut(scene) }
  }
}, {
  kind: addressLimit,
  cause: async ({ pass, start }) => {
    const inner = await start(forAll("overload.max_handshakes_per_address = 1\nconnection.connect_timeout = '10m'"))
    await openFrom(inner, internet)
    await eventually("it holds the slot", () => inner.broker.overload.handshakes.size === 1)
    // The limit is left ten seconds after the last refusal, so the client goes on trying.
    let isTrying = true
    const trying = (async () => {
      while (isTrying) await refusedFrom(inner, internet, { clientId: "flood" })
    })()
    const end = async () => {
      isTrying = false
      await trying
      await pass(60_000)
    }
    return { subject: "overload.max_handshakes_per_address", message: /because of this limit/, end }
  }
}, {
  kind: clientLimit,
  cause: atQuota(lan)
}, {
  kind: tenantQuota,
  cause: async ({ start }) => {
    const inner = await start(withUsers("tenant_quotas.connections = 1"))
    await addTenant(inner, "acme", ["a"])
    await connectFrom(inner, internet, { clientId: "one", ...loginOf("acme", "a") })
    await refusedFrom(inner, internet, { clientId: "two", ...loginOf("acme", "a") })
    return { subject: "tenant acme", message: /quota exceeded: tenant_quotas\.connections/, count: 1 }
  }
}, {
  kind: harmlessLimit,
  cause: atQuota(internet)
}, {
  kind: setupProblem,
  cause: async ({ start }) => {
    const node = await start(forAll(`quotas.users = [{ name = "ann", connections = 5 }]`))
    await connectFrom(node, lan, { clientId: "meter", username: "ann" })
    return { message: /^quotas of a user not applied/ }
  }
}, {
  kind: insecureSetup,
  cause: async ({ start }) => {
    await start((settings) => {
      const file = join(settings.node.dataDir, "passwd")
      writeFileSync(file, "")
      chmodSync(file, 0o644)
      return behindProxy(`authentication.links = ["password_file"]\nauth_password_file.path = '${file}'`)(settings)
    })
    return { message: /^password file can be read by everybody: chmod o-r; file: .*passwd/ }
  },
  applies: process.platform !== "win32"
}, {
  kind: settingsWarning,
  cause: async ({ start, withChannel }) => {
    const { broker } = await start(behindProxy("backup.keep = 3"))
    const end = () => Effect.runPromise(broker.nodeSettings.reload(withChannel(behindProxy()(broker.currentSettings))))
    return { message: /backup\.directory is not set/, end }
  }
}, {
  kind: upkeepFailed,
  cause: async ({ start }) => {
    await start((settings) => {
      writeFileSync(join(settings.node.dataDir, "backups.json"), "{")
      return { ...settings, backup: { ...settings.backup, directory: join(settings.node.dataDir, "backups") } }
    })
    return { message: /^backup: the earlier backups are unknown/ }
  }
}, {
  kind: telemetryFailing,
  cause: async ({ start }) => {
    const url = await respondingWith(400)
    const { broker } = await start()
    const environment = { OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_METRIC_EXPORT_INTERVAL: "1000" }
    const settings = openTelemetrySettings(environment)
    const scope = Scope.makeUnsafe()
    const end = () => Effect.runPromise(Scope.close(scope, Exit.void))
    onTestFinished(end)
    if (settings !== undefined) {
      await Effect.runPromiseWith(contextOfParts(broker))(Scope.provide(exportTelemetry(broker, settings), scope))
    }
    return { subject: "metrics", message: /^The export to 127\.0\.0\.1:\d+ fails: .*400/, end }
  }
}]
