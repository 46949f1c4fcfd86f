// Finds who uses the broker's own CAs: listeners, connected clients, and issued certificates.
import { Clock, Effect } from "effect"
import { type ClientCertificate, issuerOf } from "../../access/certificates/ClientCertificates.ts"
import { isSameCa, isSignedBy, ownCasIn, rotationsIn } from "../../access/certificates/rotations.ts"
import { validityOf } from "../../base/platform/certificateChain.ts"
import { certificateId } from "../../base/platform/revocation.ts"
import { ascending, increment } from "../../base/std/collections.ts"
import type { Connection } from "../../broker/connection/Connection.ts"
import { readCertificates } from "../../broker/listener/certificateFiles.ts"
import { listCas, type ListedCa } from "../../broker/listener/certificates/listCas.ts"
import { backdatedMillis } from "../../broker/listener/certificates/makeCertificate.ts"
import { issuedOf } from "../../broker/listener/renewedCertificates.ts"
import { encryptedListeners } from "../../config/httpListeners.ts"
import { type Parts, runInSlices } from "../../manage/server/NodeParts.ts"
import { askMembers } from "../../manage/server/OtherNodes.ts"
import { atMost } from "../../manage/server/pageResponse.ts"
import type { Ca, CaList } from "./caApi.ts"

type Needs = Parts<"builtIn" | "clusteredNode" | "currentSettings" | "listeners" | "scheduler">

export const isOld = ({ state }: Pick<Ca, "state">): boolean => state === "retired" || state === "distrusted"

/** Returns a function that finds the CA of a client certificate. */
export const issuersAmong = (cas: ReadonlyArray<ListedCa>) => {
  const byIssuer = new Map(cas.map((ca) => [issuerOf({ id: certificateId(ca.x509.raw) }), ca]))
  return (certificate: { readonly id: string } | undefined) => certificate && byIssuer.get(issuerOf(certificate))
}

/** Its device may be asleep, so a certificate counts even if it has never connected. */
export const needsSuccessor = ({ builtIn }: Parts<"builtIn">, one: ClientCertificate, now: number): boolean =>
  one.revoked_at === null && one.expires_at > now && !builtIn.clientCertificates.isReplaced(one)

/** A listener reports a file that cannot be read, so that listener is left out here. */
export const usesOf = Effect.fnUntraced(function* (node: Needs) {
  const { builtIn: { uploads }, currentSettings, scheduler } = node
  const [cas, rotations] = [listCas(uploads.all()), rotationsIn(uploads.all())]
  const [listeners] = yield* Effect.partition(
    encryptedListeners(currentSettings),
    ([table, settings]) =>
      Effect.map(readCertificates(settings, currentSettings), ({ ca = "", certificate, names }) => {
        const accepted = settings.clientCertificate === "off" ? [] : ownCasIn(ca)
        const shown = [certificate, ...names.map((one) => one.certificate)]
        const used = cas.filter((one) =>
          one.side === "client"
            ? accepted.some((other) => isSameCa(one, other))
            : shown.some((text) => isSignedBy(one, text))
        )
        const signer = cas.find((one) => isSignedBy(one, certificate))
        const former = signer &&
          cas.find((one) =>
            one.state === "retired" && rotations.some(({ from, to }) => isSameCa(from, one) && isSameCa(to, signer))
          )
        // A certificate has whole seconds.
        const signedAt = (issuedOf({ name: "", text: certificate })?.from ?? 0) + backdatedMillis + 1_000
        return { table, used, signer, former, since: scheduler.clock.fromSystemTime(signedAt) }
      })
  )
  const issuerAmongCas = issuersAmong(cas)
  /** A client that has connected before the switch of its listener has not shown yet that it has the new CA. */
  function* connections(): Iterable<{ readonly connection: Connection; readonly cas: ReadonlyArray<ListedCa> }> {
    for (const listener of node.listeners.open) {
      const { former, signer, since = 0 } = listeners.find(({ table }) =>
        table === `listeners.${listener.settings.name}`
      ) ?? {}
      for (const connection of [...listener.connections]) {
        const ofServer = connection.connectedAt < since ? former ?? signer : signer
        const both = connection.connected ? [issuerAmongCas(connection.socket.peerCertificate), ofServer] : []
        yield { connection, cas: both.filter((ca) => ca !== undefined) }
      }
    }
  }
  return { cas, listeners, connections, issuerAmongCas }
})

const stateOrder = ["next", "active", "retired", "distrusted"]

export const casOfNode = Effect.fnUntraced(function* (node: Needs): Effect.fn.Return<ReadonlyArray<Ca>> {
  const { cas, connections, issuerAmongCas, listeners } = yield* usesOf(node)
  const { clientCertificates } = node.builtIn
  const now = yield* Clock.currentTimeMillis
  const [connected, notReplaced] = [new Map<ListedCa, number>(), new Map<ListedCa | undefined, number>()]
  yield* runInSlices(node, function* () {
    for (const one of connections()) {
      for (const ca of one.cas) increment(connected, ca)
      yield 1
    }
    for (const one of atMost(clientCertificates.size, clientCertificates.values())) {
      if (needsSuccessor(node, one, now)) increment(notReplaced, issuerAmongCas(one))
      yield 1
    }
  })
  const orderOf = ({ keyType, side, state }: ListedCa) => `${side} ${stateOrder.indexOf(state)} ${keyType}`
  return cas.toSorted((one, other) => ascending(orderOf(one), orderOf(other))).map((ca) => ({
    id: ca.id,
    purpose: ca.side,
    key_type: ca.keyType,
    expires_at: validityOf(ca.x509).to,
    state: ca.state,
    has_key: ca.key !== undefined,
    certificate: ca.certificate,
    listeners: listeners.filter(({ used }) => used.includes(ca)).map(({ table }) => table),
    connected: connected.get(ca) ?? 0,
    not_replaced: notReplaced.get(ca) ?? 0
  }))
})

/** The lists of this node, which comes first, and of all other members and workers. */
export const casOfMembers = Effect.fnUntraced(function* (node: Needs) {
  const others = node.clusteredNode?.otherNodes
  const names = [...new Set([...others?.workers ?? [], ...others?.members() ?? []])]
  const { missing, responses } = yield* Effect.promise(() =>
    askMembers<CaList>(others, names, "/api/v1/certificates/cas")
  )
  const own = { node: node.currentSettings.node.name, cas: yield* casOfNode(node) }
  return { lists: [own, ...responses.map(({ node, response: { cas } }) => ({ node, cas }))] as const, missing }
})

/** Returns why an upload of the CAs must not be deleted. */
export const whyCaStays = Effect.fnUntraced(function* (node: Needs, file: string) {
  const ca = listCas(node.builtIn.uploads.all()).find(({ keyFile }) => keyFile === file)
  if (ca === undefined || ca.state === "distrusted") return undefined
  const { lists, missing } = yield* casOfMembers(node)
  const users = new Set(lists.flatMap(({ cas }) => cas.find(({ id }) => id === ca.id)?.listeners ?? []))
  const use = ca.side === "server" ? "it renews the certificate of" : "its deletion would not end the trust of"
  const reason = users.size > 0
    ? `${use} ${[...users].join(", ")}`
    : ca.state !== "active"
    ? "its rotation is under way"
    : missing.length > 0
    ? `${missing.map(({ node }) => node).join(", ")} may use it, and cannot be asked`
    : undefined
  const command = `emqttd ctl certificates ca rotate ${ca.side}`
  return reason &&
    `${file} is in use: ${reason}. To replace this CA, run \`${command}\`. If its key has leaked, add --leaked`
})
