import type { ServerResponse } from 'node:http'
import { PassThrough } from 'node:stream'
import { runCommandLine } from '../../src/cli/run.ts'
import type { SiteFacts } from '../../src/site-view/present.ts'
import type { FakeAgent } from '../cli/fake-agent.ts'
import { timeFactor } from '../support/time-factor.ts'

export const patiently = { timeout: 30_000 * timeFactor, interval: 20 }

/** Makes a fake agent serve a site. */
export class SiteRoutes {
  facts: SiteFacts
  isDown = false
  readonly #streams = new Set<ServerResponse>()

  constructor(agent: FakeAgent, facts: SiteFacts) {
    this.facts = facts
    agent.onRequest = ({ url = '' }, response) => {
      const line = (value: object): boolean => response.write(`${JSON.stringify(value)}\n`)
      if (this.isDown) response.destroy()
      else if (url === '/v1/site/watch') line(this.facts.site)
      else if (url.startsWith('/v1/events/watch')) line({ items: this.facts.events, gaps: [], cursor: '1' })
      else if (url === '/v1/plans') response.end(JSON.stringify({ items: this.facts.plans }))
      else if (url === '/v1/backups') response.end(JSON.stringify({ items: this.facts.backups }))
      else return false
      if (url === '/v1/site/watch') this.#streams.add(response)
      return true
    }
  }

  show(site: SiteFacts['site']): void {
    this.facts = { ...this.facts, site }
    for (const stream of this.#streams) stream.write(`${JSON.stringify(site)}\n`)
  }

  goDown(): void {
    this.isDown = true
    for (const stream of this.#streams) stream.destroy()
    this.#streams.clear()
  }
}

/** A command that runs in this process, at a terminal of 80 by 25, until it is stopped. */
export class Running implements AsyncDisposable {
  readonly stdin = Object.assign(new PassThrough(), {
    isTTY: true,
    isRaw: false,
    setRawMode: (isRaw: boolean) => (this.stdin.isRaw = isRaw),
  })
  readonly stdout = Object.assign(new PassThrough({ encoding: 'utf8' }), {
    isTTY: true,
    columns: 80,
    rows: 25,
  })
  output = ''
  messages = ''
  readonly ended: Promise<number>
  readonly #stop = new AbortController()

  constructor(words: readonly string[], environment: Readonly<Record<string, string>> = {}) {
    const { stdin, stdout } = this
    const stderr = new PassThrough({ encoding: 'utf8' }).on('data', (text: string) => (this.messages += text))
    stdout.on('data', (text: string) => (this.output += text))
    this.ended = runCommandLine(words, { stdin, stdout, stderr, environment }, this.#stop.signal)
  }

  /** The newest link to the page. */
  async link(): Promise<string> {
    while (this.output === '') {
      const code = await Promise.race([this.ended, new Promise((resolve) => setTimeout(resolve, 20))])
      if (code !== undefined) throw new Error(`the command has ended: ${this.messages}`)
    }
    return this.output.trim().split('\n').at(-1) ?? ''
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort()
    await this.ended
  }
}
