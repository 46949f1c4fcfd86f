// Declares the commands that take over from another broker, and the paths of EMQX.
import { placed } from "../../base/terminal/PlacedCommand.ts"
import type { Management } from "../../manage/feature/Management.ts"

export const management: Management = {
  commands: async ({ catalog, settings }) => ({
    emqttd: [
      placed(100, (await import("./copy/command.ts")).copyCommand(settings)),
      placed(120, (await import("./import/command.ts")).importCommand(catalog))
    ]
  }),
  site: [
    { path: "/api/v5/prometheus", load: async () => (await import("./emqxMetricsPart.ts")).emqxMetricsPart },
    // This part comes last, because it responds to all of these paths.
    { path: "/api/v5", load: async () => (await import("./emqxApi/emqxPart.ts")).emqxPart }
  ]
}
