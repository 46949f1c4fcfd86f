// Tells since when the receivers of a receipt are offline. Each node responds for its own sessions.
import type { Parts } from "../../manage/server/NodeParts.ts"

/** The times at which these clients have left this node. */
export const absentAmong = ({ sessions }: Parts<"sessions">, names: ReadonlyArray<string>): Array<[string, number]> =>
  names.flatMap((name) => {
    const session = sessions.get(name)
    return session?.connected === false && session.kind !== "rule" ? [[name, session.leftAt]] : []
  })
