// The options of the app. The Supervisor has validated them with the schema in config.yaml.

export interface Login {
  readonly username: string
  readonly password: string
  readonly password_pre_hashed?: boolean
}

export interface Options {
  readonly logins: ReadonlyArray<Login>
  readonly log_dest: ReadonlyArray<string>
  readonly log_type: ReadonlyArray<string>
  readonly require_certificate: boolean
  readonly certfile: string
  readonly cafile?: string
  readonly keyfile: string
  readonly customize: { readonly active: boolean; readonly folder: string }
  readonly debug?: boolean
  readonly broker_entities: boolean
  readonly copy_retained: boolean
}
