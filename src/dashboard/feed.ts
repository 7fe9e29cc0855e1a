import { setTimeout as sleep } from 'node:timers/promises'
import { fingerprint } from '../client/admission.ts'
import type { MusterClient } from '../client/client.ts'
import type { RequestOptions } from '../client/types.ts'
import { messageOf } from '../errors/index.ts'
import { eventsShownMax, presentView, type SiteFacts } from '../site-view/present.ts'
import type { Board } from './board.ts'

/** Each attempt is an SSH login, and a server may lock out a client that retries too fast. */
const retryMs = { first: 1_000, max: 30_000 }

/** The list of backups is read again after this time, even if the newest one is the same. */
const backupsEveryMs = 60_000

/** A stream sends an event once, when the first node reports it. The others add to it for a while. */
const relistAfterMs = [3_000, 15_000]

/**
 * Keeps one site of a board up to date until the signal aborts. Every failure is shown, and retried.
 * @param onFailure may throw, to end the feed
 */
export async function feedSite(
  board: Board,
  name: string,
  client: MusterClient,
  signal: AbortSignal,
  onFailure: (error: unknown) => void = () => undefined,
): Promise<void> {
  let pauseMs = retryMs.first
  const show = (facts: SiteFacts): void => {
    board.updateSite(name, { view: presentView(facts), error: '' })
    pauseMs = retryMs.first
  }
  while (!signal.aborted) {
    const attempt = new AbortController()
    const options: RequestOptions = {
      signal: AbortSignal.any([signal, attempt.signal]),
      // Both streams start again, so that neither shows its old data as new.
      onEvent: (event) => event.type === 'unreachable' && attempt.abort(event.error),
    }
    try {
      await follow(client, options, show)
    } catch (error) {
      if (signal.aborted) return
      const cause: unknown = attempt.signal.reason ?? error
      attempt.abort()
      onFailure(cause)
      board.updateSite(name, { error: messageOf(cause) })
    }
    await sleep(pauseMs, undefined, { signal }).catch(() => undefined)
    pauseMs = Math.min(pauseMs * 1.5, retryMs.max)
  }
}

async function follow(
  client: MusterClient,
  options: RequestOptions,
  show: (facts: SiteFacts) => void,
): Promise<void> {
  let facts: Partial<SiteFacts> & Omit<SiteFacts, 'site'> = {
    events: [],
    gaps: ['The events are loading.'],
    plans: [],
    backups: [],
  }
  const update = (change: Partial<SiteFacts>): void => {
    facts = { ...facts, ...change }
    if (facts.site !== undefined && options.signal?.aborted !== true) show({ ...facts, site: facts.site })
  }
  const listVolumes = (): void =>
    void client
      .volumes(options)
      .then(({ items }) => update({ volumes: items }))
      .catch(() => undefined)
  const followSite = async (): Promise<void> => {
    let backupsKey = ''
    for await (const site of client.watchSite(options)) {
      // The operator compares the fingerprint before admitting the id, so it must not come from the node.
      const pending = site.pending.map((one) => ({ ...one, fingerprint: fingerprint(one.nodeId) }))
      update({ site: { ...site, pending } })
      const key = JSON.stringify([site.backups?.latest, Math.floor(site.now / backupsEveryMs)])
      if (key === backupsKey) continue
      backupsKey = key
      listVolumes()
      if (site.backups === null) continue
      // It asks other nodes, which must not delay the site. After a failure, the previous list stays.
      client
        .backups(options)
        .then(({ items }) => update({ backups: items }))
        .catch(() => undefined)
    }
  }
  const relist = async (afterMs: number): Promise<void> => {
    await sleep(afterMs, undefined, { signal: options.signal, ref: false })
    const { items, time } = await client.events({ limit: eventsShownMax }, options)
    const later = facts.events.filter((one) => one.time > time)
    update({ events: [...items, ...later] })
  }
  const relisting = new Set<number>()
  const followEvents = async (): Promise<void> => {
    for await (const { items, gaps } of client.watchEvents({ limit: eventsShownMax }, options)) {
      if (items.some(({ code, message }) => /volume/i.test(code + message))) listVolumes()
      for (const afterMs of items.length === 0 ? [] : relistAfterMs.filter((ms) => !relisting.has(ms))) {
        relisting.add(afterMs)
        void relist(afterMs)
          .catch(() => undefined)
          .finally(() => relisting.delete(afterMs))
      }
      const known = facts.events.filter(({ id }) => !items.some((one) => one.id === id))
      const events = [...known, ...items].toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time))
      update({
        events: events.slice(-eventsShownMax),
        gaps: gaps.map(({ message }) => message),
        // Every plan comes with an event.
        plans:
          items.length === 0 && facts.plans.length > 0 ? facts.plans : (await client.plans(options)).items,
      })
    }
  }
  await Promise.all([followSite(), followEvents()])
}
