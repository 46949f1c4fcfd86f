// Makes the back end of a database from its table of settings.
import * as mysql from "../../../src/access/authenticators/mysql/authenticator.ts"
import * as postgres from "../../../src/access/authenticators/postgres/authenticator.ts"
import * as redis from "../../../src/access/authenticators/redis/authenticator.ts"
import type { BackendHost, MakeBackend } from "../../../src/access/backends/Backend.ts"
import type { Settings } from "../../../src/config/Settings.ts"

type DatabaseType = "postgres" | "mysql" | "redis"

const modules: { readonly [Type in DatabaseType]: { readonly makeBackend: MakeBackend<Settings[`auth_${Type}`]> } } = {
  postgres,
  mysql,
  redis
}

export const makeBackend = <Type extends DatabaseType>(
  type: Type,
  settings: Settings[`auth_${Type}`],
  host: BackendHost
): ReturnType<MakeBackend<never>> => modules[type].makeBackend(settings, host)
