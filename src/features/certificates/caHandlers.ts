// Lists, exports, rotates and distrusts the broker's own CAs. access/certificates/rotations.ts explains the stages.
import { Clock, Effect } from "effect"
import {
  isSameCa,
  type OwnCa,
  rotationsIn,
  type Side,
  type Stage,
  stageStem
} from "../../access/certificates/rotations.ts"
import { credentialOfCa } from "../../access/leaks/Leaks.ts"
import { caNames, type Upload } from "../../access/uploads/Upload.ts"
import { certificateId } from "../../base/platform/revocation.ts"
import { sumOf } from "../../base/std/collections.ts"
import { counted } from "../../base/std/text.ts"
import { asUpload } from "../../broker/listener/certificates/issueCertificate.ts"
import { listCas, type ListedCa } from "../../broker/listener/certificates/listCas.ts"
import { makeCa, makeCrl, newKey, revokedEntry } from "../../broker/listener/certificates/makeCertificate.ts"
import { awaitReplicas } from "../../manage/cluster/awaitReplicas.ts"
import { Invalid, NotFound, refuse } from "../../manage/errors.ts"
import { stopOnAllNodes } from "../../manage/leaks/stopStolen.ts"
import { Scope } from "../../manage/Scope.ts"
import { commitChange, type Handlers, requireWritable } from "../../manage/server/Handlers.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { atMost, pageResponse } from "../../manage/server/pageResponse.ts"
import type { CertificatesApi } from "./api.ts"
import type { Ca } from "./caApi.ts"
import { casOfMembers, casOfNode, isOld, issuersAmong, usesOf } from "./caUse.ts"
import { storeUploads } from "./inUse.ts"
import { joinCas } from "./joinCas.ts"

type Needs = Parts<
  | "auditLog"
  | "builtIn"
  | "catchUp"
  | "clusteredNode"
  | "currentSettings"
  | "delayed"
  | "journal"
  | "leaks"
  | "listeners"
  | "log"
  | "removals"
  | "scheduler"
  | "sessions"
>

type CaHandlers = Pick<
  ReturnType<Handlers<typeof CertificatesApi, unknown>>,
  "listCas" | "crl" | "oldConnections" | "rotateCa" | "switchCa" | "distrustCa"
>

const command = (words: string): string => `\`emqttd ctl certificates ca ${words}\``

const step = (stage: Stage, from: OwnCa, to: Pick<OwnCa, "certificate">): Upload =>
  asUpload(stageStem(stage), from.certificate + to.certificate)

export const caHandlers = (node: Needs): CaHandlers => {
  const { clientCertificates, uploads } = node.builtIn
  const casOf = (side: Side, ...states: ReadonlyArray<ListedCa["state"]>) =>
    listCas(uploads.all()).filter((ca) => ca.side === side && states.includes(ca.state))
  /** The steps whose former CA is not distrusted yet. */
  const openSteps = (side: Side, stage: Stage) => {
    const trusted = casOf(side, "active", "retired")
    return rotationsIn(uploads.all()).filter((one) =>
      one.stage === stage && trusted.some((ca) => isSameCa(ca, one.from))
    )
  }
  const store = (added: ReadonlyArray<Upload>) => {
    const error = storeUploads(node, added)
    return error === undefined ? Effect.void : Effect.fail(refuse(error))
  }
  const deleteKeys = (cas: ReadonlyArray<ListedCa>) => {
    for (const { keyFile } of cas) if (keyFile !== undefined) uploads.remove(keyFile)
  }
  const commit = (message: string, purpose: Side, cas: ReadonlyArray<OwnCa>) =>
    Effect.andThen(
      commitChange(node, message, { purpose, ca: cas.map(({ id }) => id).join(" ") }),
      confirmed(node, purpose)
    )

  return {
    listCas: () => Effect.map(casOfNode(node), (cas) => ({ cas })),

    oldConnections: Effect.fnUntraced(function* ({ query }) {
      const { connections } = yield* usesOf(node)
      const scope = new Scope()
      return yield* pageResponse(node, "clients", query, () => ({
        entries: connections(),
        nameOf: ({ connection }) => scope.position(connection.sessionId),
        matches: ({ cas }) => cas.some(isOld),
        rowOf: ({ cas, connection: { sessionId, socket, subject } }) => ({
          ...scope.client(sessionId),
          name: socket.peerCertificate?.commonName ?? null,
          address: subject.address ?? "",
          ca: cas.filter(isOld).map(({ id }) => id).join(" ")
        })
      }))
    }),

    crl: Effect.fnUntraced(function* ({ query: { ca: id, days = 30 } }) {
      if (!(days >= 1 && days <= 3650)) return yield* new Invalid({ message: "days: expected 1 to 3650" })
      const cas = listCas(uploads.all())
        .filter((ca) => id === undefined ? ca.side === "client" && ca.state !== "distrusted" : ca.id === id)
      if (cas.length === 0) {
        return yield* new NotFound({ message: `there is no CA ${id?.slice(0, 40) ?? "for clients"}` })
      }
      yield* requireClock(node)
      const issuerAmongCas = issuersAmong(cas)
      const entries = new Map<ListedCa | undefined, Array<Buffer>>(cas.map((ca) => [ca, []]))
      yield* runInSlices(node, function* () {
        for (const one of atMost(clientCertificates.size, clientCertificates.values())) {
          if (one.revoked_at !== null) entries.get(issuerAmongCas(one))?.push(revokedEntry(one.serial, one.revoked_at))
          yield one.revoked_at === null ? 1 : 40
        }
      })
      const now = Math.floor((yield* Clock.currentTimeMillis) / 1000) * 1000
      const expires_at = now + Math.round(days * 86_400) * 1000
      const lists = yield* Effect.forEach(
        cas,
        (ca) =>
          ca.key === undefined
            ? refuse(`the broker has no key of the CA ${ca.id} any more, so it cannot sign its list. Name another CA`)
            : Effect.succeed(makeCrl({ ...ca, key: ca.key }, entries.get(ca) ?? [], now, expires_at))
      )
      return { crl: lists.join(""), expires_at }
    }),

    rotateCa: Effect.fnUntraced(function* ({ payload: { leaked = false, purpose } }) {
      yield* requireWritable(node)
      yield* requireClock(node)
      const types = new Set(casOf(purpose, "next", "active", "retired").map(({ keyType }) => keyType))
      if (types.size === 0) return yield* new NotFound({ message: `there is no CA for ${purpose}s yet` })
      const keys = yield* Effect.forEach(types, (type) => Effect.map(newKey(type), (key) => ({ type, key })))
      const now = yield* Clock.currentTimeMillis
      // Nothing waits from here to `store`, so a repeated request cannot begin a second rotation.
      const former = casOf(purpose, "next", "active", "retired").filter(({ keyType }) => types.has(keyType))
      if (!leaked && former.some(({ key, state }) => state !== "active" && key !== undefined)) {
        return yield* refuse(`a rotation is under way. ${command("list")} shows its next step`)
      }
      const stage = leaked ? "distrusted" : purpose === "server" ? "announced" : "retired"
      yield* store(keys.flatMap(({ key, type }) => {
        const ca = makeCa(now, key, purpose)
        const steps = former.filter(({ keyType }) => keyType === type).map((old) => step(stage, old, ca))
        return [asUpload(caNames[purpose], ca.certificate + key), ...steps]
      }))
      const stolen = leaked && purpose === "client"
        ? former.map(({ x509 }) => credentialOfCa(certificateId(x509.raw)))
        : []
      for (const credential of stolen) node.leaks.put(node.leaks.nextMarker(credential, now))
      if (leaked) deleteKeys(former)
      const changed = yield* commit(leaked ? "CA replaced and distrusted" : "CA rotation begun", purpose, former)
      return stolen.length === 0 ? changed : { ...changed, stopped: yield* stopOnAllNodes(node, stolen) }
    }),

    switchCa: Effect.fnUntraced(function* ({ payload: { back = false } }) {
      yield* requireWritable(node)
      const steps = openSteps("server", back ? "retired" : "announced")
      if (steps.length === 0) {
        const reason = back ? "no switch can be undone" : `there is no new CA. First run ${command("rotate server")}`
        return yield* refuse(reason)
      }
      if (back) { for (const { name } of steps) uploads.remove(name) }
      else yield* store(steps.map(({ from, to }) => step("retired", from, to)))
      const cas = steps.map(({ from, to }) => back ? from : to)
      return yield* commit(
        back ? "listeners switched back to the old CA" : "listeners switched to the new CA",
        "server",
        cas
      )
    }),

    distrustCa: Effect.fnUntraced(function* ({ payload: { force = false, purpose } }) {
      yield* requireWritable(node)
      const { lists, missing } = force ? { lists: [], missing: [] } : yield* casOfMembers(node)
      const [retired, active] = [casOf(purpose, "retired"), casOf(purpose, "active")]
      const steps = retired.flatMap((old) =>
        active.filter(({ keyType }) => keyType === old.keyType).map((ca) => step("distrusted", old, ca))
      )
      if (retired.length === 0 || retired.some((old) => active.every(({ keyType }) => keyType !== old.keyType))) {
        const first = casOf(purpose, "next").length > 0 ? "switch" : `rotate ${purpose}`
        return yield* refuse(`no CA for ${purpose}s has been replaced yet. First run ${command(first)}`)
      }
      const used = joinCas(lists).filter(({ id }) => retired.some((ca) => ca.id === id))
      const reasons = [
        ...usersOf(used),
        ...missing.map(({ node }) => `perhaps the clients of ${node}, which does not respond`)
      ]
      if (reasons.length > 0) {
        return yield* refuse(
          `the old CA is still in use: ${reasons.join(", ")}. ${command("devices")} lists the devices. ` +
            "To distrust it anyway, add --force"
        )
      }
      yield* store(steps)
      deleteKeys(retired)
      return yield* commit("CA distrusted", purpose, retired)
    })
  }
}

const usersOf = (cas: ReadonlyArray<Ca>): ReadonlyArray<string> => {
  const [connected, issued] = [sumOf(cas, (ca) => ca.connected), sumOf(cas, (ca) => ca.not_replaced)]
  return [
    ...connected > 0 ? [counted(connected, "connected client")] : [],
    ...issued > 0 ? [`${counted(issued, "certificate")} without a successor in use`] : [],
    ...cas.flatMap(({ listeners, purpose }) => purpose === "server" ? listeners : [])
  ]
}

const requireClock = ({ scheduler }: Parts<"scheduler">) =>
  scheduler.clock.isSystemSet ? Effect.void : Effect.fail(refuse("the system clock is not set. Set the clock"))

/** Each node signs the certificates of its listeners itself, which takes a moment. */
const confirmation = { attempts: 20, pauseMillis: 150 }

/** Asks each member and worker whether it has the change. */
const confirmed = Effect.fnUntraced(function* (node: Needs, purpose: Side) {
  yield* Effect.promise(() => awaitReplicas(node.clusteredNode))
  for (let left = confirmation.attempts;; left--) {
    const { lists, missing } = yield* casOfMembers(node)
    const wanted = lists[0].cas.filter((ca) => ca.purpose === purpose)
    const behind = lists.flatMap(({ cas, node }) => {
      if (!wanted.every(({ id, state }) => cas.some((ca) => ca.id === id && ca.state === state))) {
        return [{ node, reason: "the change has not reached it" }]
      }
      const [table] = cas.flatMap((ca) =>
        purpose === "server" && ca.purpose === purpose && ca.state !== "active" ? ca.listeners : []
      )
      return table === undefined ? [] : [{ node, reason: `${table} still has its former certificate` }]
    })
    if (behind.length === 0 || left === 0 || (missing.length > 0 && left < confirmation.attempts)) {
      return { cas: joinCas(lists).filter((ca) => ca.purpose === purpose), not_enforced: [...missing, ...behind] }
    }
    yield* Effect.sleep(confirmation.pauseMillis)
  }
})
