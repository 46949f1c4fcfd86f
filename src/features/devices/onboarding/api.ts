// The endpoints that import devices. The plan reads a file and generates the passwords, and the import takes its rows
// back in batches. So a client saves the passwords before any user exists, and no node keeps a state between requests.
import { Schema } from "effect"
import { HttpApiEndpoint } from "effect/http-api"
import { alone } from "../../../manage/combining.ts"
import { declared, group } from "../../../manage/endpoint.ts"
import { NotFound, Refused } from "../../../manage/errors.ts"
import { tenantOfRow, tenantQuery } from "../../../manage/pages.ts"
import { preview } from "../../../manage/preview/schemas.ts"
import { columns, maxColumns, meanings } from "./columns.ts"

const ColumnMapping = Schema.Array(Schema.Struct({ heading: Schema.String, meaning: Schema.Literals(meanings) }))
  .check(Schema.isMaxLength(maxColumns))
export type ColumnMapping = typeof ColumnMapping.Type

/** If the user exists, a missing field keeps its value, and an empty text or list deletes it. */
export const NewDevice = Schema.Struct({
  /** A plan has the login name, such as "acme/dev1". A request may leave the tenant out. */
  name: Schema.String,
  password: Schema.optional(Schema.String),
  /** True if a plan has generated the password. It then gets a fast hash. */
  generated: Schema.optional(Schema.Boolean),
  client_id: Schema.optional(Schema.String),
  tags: Schema.optional(Schema.Array(Schema.String)),
  topics: Schema.optional(Schema.Array(Schema.String)),
  display_name: Schema.optional(Schema.String),
  note: Schema.optional(Schema.String)
})

const PlannedRow = Schema.Struct({
  line: Schema.Int,
  result: Schema.Literals(["add", "update", "skip", "error"]),
  error: Schema.optional(Schema.String),
  /** For a user that is to be updated: the columns that differ. If none does, the result is "skip". */
  changes: Schema.optional(Schema.Array(Schema.Literals(columns))),
  /** True if the error is that the user exists. The field `existing` of the request resolves it. */
  exists: Schema.optional(Schema.Boolean),
  /** The rows with the same number fit into one request. Only rows to add or update have one. */
  batch: Schema.optional(Schema.Int),
  /** True if this plan has generated the password, so the file does not have it. */
  is_password_new: Schema.optional(Schema.Boolean),
  device: NewDevice
})

export const ImportPlan = Schema.Struct({
  ...tenantOfRow,
  rows: Schema.Array(PlannedRow),
  /** The meaning of each column. */
  columns: ColumnMapping,
  warnings: Schema.Array(Schema.String),
  /** Why the import would be refused, although its rows may be right. */
  obstacles: Schema.Array(Schema.String),
  /** The costs of the whole import. */
  preview,
  /** The separator for the file of passwords, so that the same spreadsheet program opens it. */
  separator: Schema.Literals([",", ";"])
})

const PlanRequest = Schema.Struct({
  ...tenantQuery,
  /** The bytes of the file in base64. They may be compressed with gzip. */
  file: Schema.String,
  /** The meanings of these columns. The others are recognized by their headings. */
  columns: Schema.optional(ColumnMapping),
  /** The policy for a row whose user exists. By default it is an error. */
  existing: Schema.optional(Schema.Literals(["skip", "update"])),
  /** True if each name has to fit a client certificate. */
  certificates: Schema.optional(Schema.Boolean)
})

const ImportRequest = Schema.Struct({
  ...tenantQuery,
  devices: Schema.Array(NewDevice),
  update: Schema.optional(Schema.Boolean)
})

export type NewDevice = typeof NewDevice.Type
export type PlannedRow = typeof PlannedRow.Type
export type ImportPlan = typeof ImportPlan.Type
export type PlanRequest = typeof PlanRequest.Type
export type ImportRequest = typeof ImportRequest.Type

const forTenants = "A tenant imports only its own users and labels, within its limits, and without topics."

export const OnboardingApi = group("onboarding", {
  prefix: "/api/v1/devices/import",
  summary: "Import of devices",
  description: "Users, their topics and their tags from a CSV file."
}, [
  HttpApiEndpoint.post("plan", "/plan", {
    payload: PlanRequest.annotate({ examples: [{ file: "bmFtZQptZXRlci0xNwo=" }] }),
    success: ImportPlan,
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Check a CSV file of devices",
    description:
      "Changes nothing. Returns the meaning of each column, which columns in the request overrides, and the result of each row, with a generated password where one is missing. Save the passwords, and then import the devices of each batch.",
    forTenants,
    combining: alone
  })),
  HttpApiEndpoint.post("import", "/", {
    payload: ImportRequest.annotate({ examples: [{ devices: [{ name: "meter-17", password: "secret" }] }] }),
    success: Schema.Struct({ added: Schema.Int, updated: Schema.Int, preview }),
    error: [NotFound, Refused]
  }).pipe(declared({
    summary: "Import devices",
    description:
      "Imports all of its 1 to 500 devices, or none. A new user needs a password. A user that exists is an error, unless update is true. updated counts only the users that differ.",
    forTenants,
    combining: alone
  }))
])
