// Holds back the ack of a session to the next connection that attaches to it, as a slow store does.
import type { Session } from "../../src/broker/session/Session.ts"

/** Resolves when the connection is attached. Call the result to let the client have its CONNACK. */
export const heldAck = (session: Session): Promise<() => void> =>
  new Promise((resolve) => {
    const command = session.command.bind(session)
    session.command = (given) => {
      if (given._tag === "Attach") {
        session.command = command
        const { connection } = given
        const post = connection.post.bind(connection)
        connection.post = (event) => {
          connection.post = post
          resolve(() => post(event))
        }
      }
      command(given)
    }
  })
