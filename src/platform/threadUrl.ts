/**
 * Finds the module of a thread, which stands beside the module that starts it. The executable and the npm package have
 * all modules as JavaScript in one folder. So each thread must be listed in scripts/release/threads.ts.
 */
export const threadUrl = (startedBy: string, file: `./${string}.ts`): URL =>
  new URL(new URL(startedBy).pathname.endsWith(".ts") ? file : file.replace(/ts$/, "js"), startedBy)
