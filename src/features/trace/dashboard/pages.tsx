// Adds the live packets to the details of a client.
import { clientPanels } from "../../../dashboard/slots.ts"

clientPanels.add(async () => (await import("./tracePanel.tsx")).tracePanel)
