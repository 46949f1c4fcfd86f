// Says where the replica of a member is, for `emqttd ctl` and the dashboard.
import type { ClusterMember } from "./api.ts"

export const replicaText = ({ replica }: Pick<ClusterMember, "replica">): string => {
  const { holder = "", state = "off" } = replica ?? {}
  return {
    current: `current on ${holder}`,
    catching_up: `catching up on ${holder}`,
    copying: `being copied to ${holder}`,
    absent: `on ${holder}, which is absent`,
    behind: `behind on ${holder}`,
    unproven: `on ${holder}, perhaps behind`,
    none: "none",
    off: "-"
  }[state]
}
