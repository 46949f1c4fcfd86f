import type { Management } from "../../manage/feature/Management.ts"

export const management: Management = {}
