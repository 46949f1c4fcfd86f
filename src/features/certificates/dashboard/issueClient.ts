// Issues a client certificate. Only the response has its key, so a certificate whose response is lost is revoked.
import { newSerial } from "../../../broker/listener/certificates/newSerial.ts"
import { messageOf, RequestRefused, send } from "../../../dashboard/state/api.ts"
import type { ClientCertificateIssued } from "../api.ts"

export const issueClient = async (wanted: object): Promise<ClientCertificateIssued> => {
  const serial = newSerial()
  try {
    return await send("POST", "certificates/clients", { ...wanted, serial })
  } catch (error) {
    const failure: unknown = await send("POST", "certificates/clients/revoke", { serial }).then(
      () => null,
      (why) => why
    )
    if (error instanceof RequestRefused && failure instanceof RequestRefused) throw error
    const outcome = failure === null
      ? "The key is lost, so its certificate is revoked."
      : `If the list of client certificates has the serial number ${serial}, revoke it: its key is lost.`
    throw new Error(`${messageOf(error)} ${outcome}`, { cause: error })
  }
}
