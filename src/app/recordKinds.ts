// All kinds of records that all nodes share. Handlers get the records with `builtIn.records.of(kind)`.
import { accountKind } from "../access/accounts/Account.ts"
import { loginKind } from "../access/accounts/Logins.ts"
import { banKind } from "../access/bans/Bans.ts"
import { certificateUseKind } from "../access/certificates/CertificateUses.ts"
import { clientCertificateKind } from "../access/certificates/ClientCertificates.ts"
import { keyKind } from "../access/keys/ApiKeys.ts"
import { leakKind } from "../access/leaks/Leaks.ts"
import { userRemovalKind } from "../access/removal/UserRemoval.ts"
import { ruleKind } from "../access/rules/RuleDatabase.ts"
import { scramKind } from "../access/scram/Scram.ts"
import { tenantKind } from "../access/tenants/Tenant.ts"
import { uploadKind } from "../access/uploads/Upload.ts"
import { userKind } from "../access/users/User.ts"
import { userDeletionKind } from "../access/users/UserDeletions.ts"
import { bridgeKind } from "../broker/session/bridges/BridgeRegister.ts"
import { adoptionKind } from "../manage/cluster/Adoption.ts"
import { vacancyKind } from "../manage/cluster/Vacancy.ts"
import { revisionKindOf } from "../manage/config/stored/Revisions.ts"
import { silenceKind } from "../manage/health/Silence.ts"
import type { RecordKind } from "../store/RecordKind.ts"
import { features } from "./features.ts"
import { catalog } from "./settings/catalog.ts"

export const recordKinds: ReadonlyArray<RecordKind> = [
  revisionKindOf(catalog),
  tenantKind,
  userKind,
  userRemovalKind,
  userDeletionKind,
  keyKind,
  accountKind,
  loginKind,
  scramKind,
  uploadKind,
  clientCertificateKind,
  certificateUseKind,
  leakKind,
  banKind,
  ruleKind,
  bridgeKind,
  silenceKind,
  vacancyKind,
  adoptionKind,
  ...features.flatMap(({ records = [] }) => records)
]
