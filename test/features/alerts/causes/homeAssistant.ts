import { Effect } from "effect"
import { watchDefaults } from "../../../../src/features/devices/settings/watches.ts"
import type { Cause } from "../Cause.ts"
import { sensorsLeftOut } from "../../../../src/features/homeAssistant/alerts.ts"

export const causes: ReadonlyArray<Cause> = [{
  kind: sensorsLeftOut,
  cause: async ({ start }) => {
    const { broker } = await start((settings) => ({
      ...settings,
      home_assistant: { ...settings.home_assistant, discovery: true, maxDevices: 1 },
      watches: [{ ...watchDefaults, name: "home", devices: ["pump", "boiler"], offlineMillis: 365 * 86_400_000 }]
    }))
    const end = () => {
      const settings = broker.currentSettings
      return Effect.runPromise(
        broker.change({ ...settings, home_assistant: { ...settings.home_assistant, maxDevices: 2 } })
      )
    }
    return { subject: "home_assistant.max_devices", end }
  }
}]
