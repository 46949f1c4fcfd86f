// Brokers in the test's process load the API from source at its first use. On a busy machine, that takes longer than
// another node waits for a response.
import type { Broker } from "../../src/app/Broker.ts"
import { ctlPrincipal } from "../../src/manage/Principal.ts"

export const loadApi = (broker: Broker, path: string): Promise<Response> =>
  broker.api.handler(new Request(`http://localhost${path}`), ctlPrincipal)
