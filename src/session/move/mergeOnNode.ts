// Merges two sessions of one client that are both on this node, page by page. The registry uses it.
// Invariant: the older session ends only after all its deliveries are stored for the newer one. If the newer one leaves
// or ends before that, the older one goes back to the registry.
import { whenCommitted } from "../../store/whenCommitted.ts"
import type { Session } from "../Session.ts"
import type { Readout, SessionState } from "./RemoteSessions.ts"

export interface MergeOnNode {
  readonly older: Session
  readonly newer: Session
  /** True while the registry has the newer session. */
  readonly isCurrent: () => boolean
  /** Gives a page to the newer session. `done` gets the batch that stores it. */
  readonly merge: (state: SessionState, done: (batch: number) => void) => void
  /** The older session is back in the registry. */
  readonly stayed: () => void
}

export const mergeOnNode = ({ isCurrent, merge, newer, older, stayed }: MergeOnNode): void => {
  const { journal, settings } = older.services
  const inNewer = (run: () => void) => newer.command({ _tag: "Step", run })

  const mergePage = (readout: Readout, isFirst: boolean): void =>
    readout.read((deliveries, more) => {
      if (!isCurrent()) return readout.abort(stayed)
      const from = { node: settings.node.name, session: readout.session }
      merge({ ...readout.head, deliveries, from, isPartial: more }, (batch) =>
        whenCommitted(journal, batch, () => {
          // The newer session may have got its subscriptions only with the first page.
          const readsAgain = isFirst && readout.head.received !== undefined
          if (readsAgain) {
            if (!isCurrent()) return readout.abort(stayed)
            readout.seal()
            readout.mark()
          }
          if (more || readsAgain) return mergePage(readout, false)
          inNewer(() => {
            if (!newer.move.awaitsNode) newer.move.release()
          })
          readout.finish((ended) => whenCommitted(journal, ended, () => inNewer(() => newer.move.forgetTaken(from))))
        }))
    })

  older.command({
    _tag: "Depart",
    reply: (readout) => {
      if (readout !== null) mergePage(readout, true)
    }
  })
}
