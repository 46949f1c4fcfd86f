// All kinds of records that the nodes of a cluster share. A new kind needs only its line here. Its handlers get the
// records with `node.builtIn.records.of(kind)`.
import { accountKind } from "../access/accounts/Account.ts"
import { loginKind } from "../access/accounts/Logins.ts"
import { catalog } from "../app/settings/catalog.ts"
import { personLoginKind } from "../features/sso/PersonLogins.ts"
import { banKind } from "../access/bans/Bans.ts"
import { certificateUseKind } from "../access/certificates/CertificateUses.ts"
import { clientCertificateKind } from "../access/certificates/ClientCertificates.ts"
import { keyKind } from "../access/keys/ApiKeys.ts"
import { userRemovalKind } from "../access/removal/UserRemoval.ts"
import { ruleKind } from "../access/rules/RuleDatabase.ts"
import { scramKind } from "../access/scram/Scram.ts"
import { tenantKind } from "../access/tenants/Tenant.ts"
import { uploadKind } from "../access/uploads/Upload.ts"
import { userKind } from "../access/users/User.ts"
import { checkpointKind } from "../features/kafka/source/Checkpoint.ts"
import { bridgeKind } from "../broker/session/bridges/BridgeRegister.ts"
import type { RecordKind } from "../store/RecordKind.ts"
import { silenceKind } from "./health/Silence.ts"
import { acmeOrderKind } from "../features/certificates/AcmeOrder.ts"
import { revisionKindOf } from "./config/stored/Revisions.ts"
import { deviceLabelKind } from "../features/devices/DeviceLabel.ts"

export const recordKinds: ReadonlyArray<RecordKind> = [
  revisionKindOf(catalog),
  tenantKind,
  userKind,
  userRemovalKind,
  keyKind,
  accountKind,
  loginKind,
  personLoginKind,
  scramKind,
  uploadKind,
  acmeOrderKind,
  clientCertificateKind,
  certificateUseKind,
  banKind,
  ruleKind,
  bridgeKind,
  deviceLabelKind,
  silenceKind,
  checkpointKind
]
