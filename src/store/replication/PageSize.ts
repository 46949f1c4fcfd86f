// Chooses how many rows the next read asks for. A row can have a few bytes or megabytes, and a page is in memory as a
// whole.
const wantedBytes = 512 * 1024
const maxRows = 512

export class PageSize {
  rows = 2

  /** Call it with the size of each page. */
  adapt(bytes: number): void {
    this.rows = Math.max(1, Math.min(maxRows, 2 * this.rows, Math.floor(this.rows * wantedBytes / (bytes + 1))))
  }
}
