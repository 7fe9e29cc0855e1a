import type { AlertFormat } from './schema/alerts.ts'

// Recognises a service by the URL that it gives out for a webhook.

const discord = /^([^/]+\.)?discord(app)?\.com\/.*webhooks\//

/** Patterns for the host name and the path. A service that people host themselves is known by its path alone. */
const services: readonly (readonly [RegExp, AlertFormat])[] = [
  [/\/api\/v[12]\/alerts$/, 'alertmanager'],
  [/^([^/]+\.)?ntfy(\.|\/|$)/, 'ntfy'],
  // Zulip has `slack_incoming`.
  [/^hooks\.slack(-gov)?\.com\/|\/slack(_incoming)?$/, 'slack'],
  [discord, 'slack'],
  [/^[^/]+\.(logic\.azure\.(com|us)|api\.powerplatform\.com|webhook\.office\.com)\//, 'teams'],
  [/^api\.telegram\.org\/|\/bot\d+:[\w-]+\/sendMessage$/i, 'telegram'],
  [/^chat\.googleapis\.com\/|^webexapis\.com\/v1\/webhooks\/incoming\//, 'text'],
  // Mattermost, and Rocket.Chat.
  [/\/hooks\/([a-z\d]{26}|([A-Za-z\d]{17}|[a-f\d]{24})\/[^/]+)$/, 'text'],
]

function placeOf({ hostname, pathname }: URL): string {
  return hostname + pathname.replace(/\/+$/, '')
}

export function webhookFormat(url: URL): AlertFormat {
  const place = placeOf(url)
  const isGotify = place.endsWith('/message') && url.searchParams.has('token')
  return services.find(([pattern]) => pattern.test(place))?.[1] ?? (isGotify ? 'gotify' : 'json')
}

/** The URL at which the service takes this format. */
export function webhookEndpoint(given: URL, format: AlertFormat): URL {
  const url = new URL(given)
  const endWith = (old: RegExp, end: string): void => {
    url.pathname = url.pathname.replace(/\/+$/, '').replace(old, '') + end
  }
  if (format === 'alertmanager') endWith(/\/api\/v[12]\/alerts$/, '/api/v2/alerts')
  if (format === 'slack' && discord.test(placeOf(url))) endWith(/\/(slack|github)$/, '/slack')
  if (format === 'ntfy') endWith(/$/, '')
  if (format === 'gotify') endWith(/\/message$/, '/message')
  if (format === 'telegram') {
    endWith(/\/(sendMessage|getUpdates|getMe)$/i, '/sendMessage')
    // A URL that was tried in a browser has a text of its own, and markup would make Telegram refuse muster's.
    for (const name of ['text', 'parse_mode']) url.searchParams.delete(name)
  }
  return url
}
