import type { SiteEntry, SiteView } from '../../site-view/view.ts'
import type { Action, BoardState, Message, Outcome } from '../messages.ts'

/** Everything that the page knows. */
export interface Known {
  /** `refused`: the page has no valid token, and needs a new link. */
  readonly link: 'connecting' | 'live' | 'lost' | 'refused'
  readonly board: BoardState | undefined
  /** `at`: when its view arrived, by `performance.now()`. */
  readonly sites: readonly (SiteEntry & { readonly at: number })[]
}

export const nothingKnown: Known = { link: 'connecting', board: undefined, sites: [] }

/** Three heartbeats. */
const silenceMsMax = 15_000
const retryMs = 1_000

/** Follows the command's stream for as long as the page is open. */
export async function follow(onChange: (known: Known) => void): Promise<never> {
  let known = nothingKnown
  const update = (change: Partial<Known>): void => onChange((known = { ...known, ...change }))
  for (;;) {
    try {
      await redeemCode()
      const link = await readStream((message) => {
        if (message.kind === 'board') update({ link: 'live', board: message })
        if (message.kind !== 'site') return
        const before = known.sites.find(({ name }) => name === message.name)
        const at = performance.now() - message.ageMs
        update({ sites: [...known.sites.filter((site) => site !== before), { ...message, at }] })
      })
      update({ link })
    } catch {
      update({ link: 'lost' })
    }
    if (known.link === 'refused')
      await new Promise((done) => addEventListener('hashchange', done, { once: true }))
    else await new Promise((done) => setTimeout(done, retryMs))
  }
}

/** Trades the one-time code of the link for this tab's token. */
async function redeemCode(): Promise<void> {
  const code = /^#code=([\w-]+)$/.exec(location.hash)?.[1]
  if (code === undefined) return
  const response = await request('/api/session', { code })
  if (response.ok) sessionStorage.setItem('token', ((await response.json()) as { token: string }).token)
  history.replaceState(null, '', '/')
}

async function readStream(onMessage: (message: Message) => void): Promise<Known['link']> {
  const silence = new AbortController()
  const watch = (): number => setTimeout(() => silence.abort(), silenceMsMax)
  let timer = watch()
  try {
    const { status, body } = await request('/api/stream', undefined, silence.signal)
    if (status === 401) return 'refused'
    if (status !== 200 || body === null) return 'lost'
    const reader = body.pipeThrough(new TextDecoderStream()).getReader()
    let rest = ''
    for (let part = await reader.read(); !part.done; part = await reader.read()) {
      clearTimeout(timer)
      timer = watch()
      const lines = (rest + part.value).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) onMessage(JSON.parse(line) as Message)
    }
    return 'lost'
  } finally {
    clearTimeout(timer)
  }
}

export async function perform(action: Action): Promise<Outcome> {
  try {
    return (await (await request('/api/action', action)).json()) as Outcome
  } catch {
    return { ok: false, message: 'The connection was lost. The events show whether the request took effect.' }
  }
}

export async function readFrame(index: number, signal: AbortSignal): Promise<SiteView> {
  const response = await request(`/api/frames/${index}`, undefined, signal)
  if (!response.ok) throw new Error(response.statusText)
  return (await response.json()) as SiteView
}

function request(path: string, body?: object, signal: AbortSignal | null = null): Promise<Response> {
  const authorization = `Bearer ${sessionStorage.getItem('token') ?? ''}`
  if (body === undefined) return fetch(path, { headers: { authorization }, signal })
  const headers = { authorization, 'content-type': 'application/json' }
  return fetch(path, { method: 'POST', headers, body: JSON.stringify(body) })
}
