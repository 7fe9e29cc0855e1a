/** One promise of a port: `for (const c of suite) it(c.name, () => c.run(harness))`. */
export interface PortCase<Harness> {
  readonly name: string
  run(harness: Harness): Promise<void>
}
