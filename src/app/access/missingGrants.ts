// Finds the sources of logins that lack a grant, without a broker. So `emqttd check` names them before an upgrade.
import { Effect } from "effect"
import type { X509Certificate } from "node:crypto"
import { ClientCas } from "../../access/tenants/ClientCas.ts"
import { listSources, missingGrantText } from "../../access/tenants/listSources.ts"
import { tenantKind } from "../../access/tenants/Tenant.ts"
import { type Upload, uploadKind, uploadOf } from "../../access/uploads/Upload.ts"
import { certificatesIn } from "../../base/platform/certificateChain.ts"
import { readCertificates } from "../../broker/listener/certificateFiles.ts"
import { isTlsType } from "../../config/listenerTypes.ts"
import type { Settings } from "../../config/Settings.ts"
import { eachRecord } from "../../store/eachRecord.ts"
import { loader } from "../../store/StoredState.ts"
import { features } from "../features.ts"
import { openIfStored } from "../../store/workers/workerStores.ts"

/** It opens the store only if the settings have such a source. */
export const missingGrants = Effect.fnUntraced(
  function* (settings: Settings) {
    const listed = new Map<string, ReadonlyArray<X509Certificate>>()
    for (const one of settings.listeners) {
      if (!one.enabled || !isTlsType(one.type) || one.clientCertificate === "off") continue
      listed.set(one.name, certificatesIn((yield* readCertificates(one, settings)).ca))
    }
    const uploads: Array<Upload> = []
    const find = (): ReadonlyArray<string> => {
      const cas = new ClientCas(() => uploads)
      cas.listedBy = (name) => listed.get(name)
      return listSources(settings, cas, features).filter((one) => one.missing_line !== undefined).map(missingGrantText)
    }
    if (find().length === 0) return []
    const reader = yield* openIfStored(settings)
    if (reader !== undefined) yield* eachRecord(reader, uploadKind.name, loader(uploadOf, (one) => uploads.push(one)))
    const hasTenants = reader !== undefined && (yield* reader.readRecords(tenantKind.name, "", 1)).length > 0
    return hasTenants || settings.tenants.createsAtLogin ? find() : []
  },
  Effect.scoped,
  Effect.catch(({ message }) => Effect.succeed([`the access across tenants is not checked: ${message}`]))
)
