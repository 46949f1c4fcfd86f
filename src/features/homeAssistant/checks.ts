// Finds that some watched devices have no sensor.
import type { AlertCheck } from "../../manage/health/AlertCheck.ts"
import { sensorsLeftOut } from "./alerts.ts"
import type { Entities } from "./Entities.ts"

export const checks: ReadonlyArray<AlertCheck<Entities>> = [{
  kinds: [sensorsLeftOut],
  *find({ isFull, settings: { discovery, maxDevices } }) {
    if (!discovery || !isFull) return
    const message = `More than ${maxDevices} devices are watched.`
    yield { kind: sensorsLeftOut, subject: "home_assistant.max_devices", message }
  }
}]
