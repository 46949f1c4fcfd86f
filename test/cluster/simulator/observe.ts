// Records in the history of a run what one broker does: its links, and the steps of its moves. It changes nothing.
import type { Broker } from "../../../src/app/Broker.ts"
import { memberDataLost } from "../../../src/cluster/alerts.ts"
import { FrameKind } from "../../../src/cluster/Bus.ts"
import { sessionReplaced } from "../../../src/broker/session/alerts.ts"
import type { RunHistory } from "./RunHistory.ts"
import type { World } from "./World.ts"

const mostFramesAtOnce = 100_000

const frameNames = new Map<number, string>(Object.entries(FrameKind).map(([name, kind]) => [kind, name]))

/** Returns the function to call when the broker has ended. */
export const observe = ({ clusteredNode, services }: Broker, history: RunHistory, world: World): () => void => {
  if (clusteredNode === undefined) return () => {}
  const { cluster, takeover, links } = clusteredNode
  const { name } = links.self
  const endRecovery = name === world.current.name ? undefined : history.recovery(name, world.current.name)
  cluster.add({
    kinds: [],
    receive: () => {},
    linkUp: (peer) => history.linkUp(name, peer.name),
    linkDown: (peer) => history.linkDown(name, peer.name)
  })
  const warning = services.log.warning.bind(services.log)
  services.log.warning = (text, fields, kind) => {
    if (kind === sessionReplaced) history.replaced.add(fields.client_id)
    warning(text, fields, kind)
  }
  const report = services.log.alerts.report.bind(services.log.alerts)
  services.log.alerts.report = (kind, member, ...more) => {
    if (kind === memberDataLost) history.givenUp.push({ node: name, member, at: world.now })
    return report(kind, member, ...more)
  }
  const ownAlerts = () => history.alerts.filter(({ node, until }) => node === name && until === Infinity)
  services.log.alerts.changed.listen((alert) => {
    for (const one of ownAlerts()) if (one.alert === alert) one.until = world.now
    if (alert.endedAt !== undefined || alert.kind.severity === "info") return
    history.alerts.push({ node: name, alert, from: world.now, until: Infinity })
  })
  /** The peers that had a link when the session began to leave. */
  const linkedAtMove = new Map<string, ReadonlyArray<string>>()
  const storedAt = new Map<string, number>()
  /** Sessions that have left, and whose end is not on disk yet. A crash brings them back. */
  const ending = new Set<string>()
  const signal = takeover.signal.bind(takeover)
  takeover.signal = (kind, move, ...more) => {
    if (kind === FrameKind.SessionEnded) ending.delete(move.clientId)
    return signal(kind, move, ...more)
  }
  takeover.onTransition = (clientId, from, event) => {
    const transition = `${from}, ${event}`
    world.trace?.(`${name}: move of ${clientId}: ${transition}`)
    history.count("transition", transition)
    if (event === "failed") history.failedMoves.push({ clientId, node: name, at: world.now })
    if (event === "failed" && services.journal.lease.hasLapsed) {
      history.stalledMoves.push({ clientId, node: name, at: world.now })
    }
    if (event === "complete") history.arrivals.push({ clientId, node: name, at: world.now })
    if (event === "detached") linkedAtMove.set(clientId, [...links.peers.keys()])
    if (transition === "sending, stored") storedAt.set(clientId, world.now)
    if (transition === "finishing, late stored") ending.add(clientId)
    if (event !== "barrier missing") return
    // The link of a silent node may break between the end of the second and the next tick.
    const isLate = world.now - storedAt.get(clientId) >= 1_000
    for (const node of takeover.departures.moves.of(clientId).flatMap(({ awaited }) => [...awaited])) {
      const wasLinked = links.peers.has(node) || linkedAtMove.get(clientId).includes(node)
      if (isLate || wasLinked) history.missedBarriers.push({ clientId, node, at: world.now })
    }
  }
  const send = links.send.bind(links)
  let [event, frames] = [0, 0]
  links.send = (peer, kind, body) => {
    frames = event === world.events ? frames + 1 : 0
    event = world.events
    if (frames > mostFramesAtOnce) throw new Error(`${name} sends frames in an endless loop`)
    if (world.trace !== null && kind >= FrameKind.RoutesDelta) {
      const texts = Buffer.from(body).toString("latin1").match(/[a-z]{3,}\d(#\d+)?|online|offline/g) ?? []
      world.trace(`${name}>${peer} ${frameNames.get(kind)} ${[...new Set(texts)].join(" ")}`)
    }
    return send(peer, kind, body)
  }
  return () => {
    endRecovery?.()
    for (const one of ownAlerts()) one.until = world.now
    for (const clientId of ending) history.failedMoves.push({ clientId, node: name, at: world.now })
    for (const peer of links.peers.keys()) history.linkDown(name, peer)
    for (const { clientId } of [...takeover.arrivals.moves.all, ...takeover.departures.moves.all]) {
      history.failedMoves.push({ clientId, node: name, at: world.now })
    }
  }
}
