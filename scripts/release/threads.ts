/** Modules that run in their own thread need their own entry point in each bundle (see src/base/platform/threads.ts). */
export const threads = [
  "src/store/sqlite/writer.ts",
  "src/features/backups/copierThread.ts",
  "src/features/backups/copy/scheduledThread.ts",
  "src/app/watchdog/watchdogThread.ts",
  "src/access/authentication/passwords/bcryptThread.ts",
  "src/features/plugins/pluginThread.ts"
]
