/** Modules that run in their own thread need their own entry point in each bundle (see src/platform/threads.ts). */
export const threads = [
  "src/store/sqlite/writer.ts",
  "src/manage/backups/copierThread.ts",
  "src/store/backup/scheduledThread.ts",
  "src/app/watchdog/watchdogThread.ts",
  "src/access/authentication/passwords/bcryptThread.ts",
  "src/plugin/pluginThread.ts"
]
