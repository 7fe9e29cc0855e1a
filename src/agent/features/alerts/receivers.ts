import { unescape } from 'node:querystring'
import type { AlertsConfig } from '../../../config/alerts.ts'
import { sendRequest } from '../../../system/http.ts'
import { namingProxy, outboundAgent, unreached } from '../../../system/outbound.ts'
import { bodyStart, reasonIn, Refusal } from '../../../system/refusal.ts'
import { timeout } from '../../../system/time.ts'
import type { Uses } from '../../runtime/feature.ts'
import { formats, type Notification, type Payload, skewMsMax } from './formats.ts'
import type { Alert } from './wire.ts'

/** For a whole request, however slowly its response trickles. */
export const requestMs = 20_000

type ReceiversInit = Uses<'time' | 'signal' | 'proxyEnvironment'> & Pick<Notification, 'site' | 'siteId'>

/** The two URLs. Errors name only their hosts. */
export class Receivers {
  readonly #config: AlertsConfig
  readonly #init: ReceiversInit
  #skewMs = 0

  constructor(config: AlertsConfig, init: ReceiversInit) {
    this.#config = config
    this.#init = init
  }

  async notify(alerts: readonly Alert[]): Promise<void> {
    const { webhookUrl, format } = this.#config
    const { site, siteId, time } = this.#init
    const post = (): Promise<number> =>
      this.#request(
        new URL(webhookUrl!),
        formats[format]({ site, siteId, alerts, nowMs: time.wallMs(), skewMs: this.#skewMs }),
      )
    const skewMs = (await post()) - time.wallMs()
    // Alertmanager judges by its own clock, and would silently take the alerts of a site in the past as resolved.
    if (format === 'alertmanager' && Math.abs(skewMs - this.#skewMs) > skewMsMax) {
      this.#skewMs = skewMs
      await post()
    }
  }

  async beat(): Promise<void> {
    await this.#request(new URL(this.#config.heartbeatUrl!))
  }

  /** Returns the receiver's time, or NaN. A redirect is not followed: it may lead to a login page, which accepts anything. */
  async #request(url: URL, payload?: Payload): Promise<number> {
    const { proxyEnvironment: environment, time } = this.#init
    const signal = AbortSignal.any([this.#init.signal, timeout(time, requestMs)])
    const agent = outboundAgent(url, { environment, signal, silenceMs: requestMs })
    const headers = { 'user-agent': 'muster', 'cache-control': 'no-cache', ...payload?.headers }
    const request = { url, method: payload ? 'POST' : 'GET', headers, body: payload?.body, agent, signal }
    try {
      const response = await sendRequest(request).catch((error: unknown) => {
        const cause = signal.aborted ? new Error(`no response within ${requestMs / 1_000} s`) : error
        throw unreached(url, environment, cause)
      })
      const { statusCode = 0 } = response
      if (statusCode < 300) return Date.parse(response.headers.date ?? '')
      const reason =
        statusCode < 400
          ? ' (a redirect: configure the final URL instead)'
          : reasonIn(await bodyStart(response), secretsIn(url))
      throw new Refusal(
        namingProxy(`${url.host} answered ${statusCode}${reason}`, url, environment),
        response,
      )
    } catch (error) {
      if (error instanceof Error) error.message = withoutSecretHost(error.message, url)
      throw error
    } finally {
      agent.destroy()
    }
  }
}

/** If a URL has nothing else, its secret is the first label of its host name, as at Pipedream and AWS Lambda. */
export function withoutSecretHost(text: string, { href, origin, hostname }: URL): string {
  const [label] = /^[\w-]{8,}(?=\.)/.exec(hostname) ?? []
  return label !== undefined && href === `${origin}/` ? text.replaceAll(label, '...') : text
}

/** An error page often repeats the request. */
function secretsIn({ pathname, searchParams, username, password }: URL): readonly string[] {
  const login = Buffer.from(unescape(`${username}:${password}`)).toString('base64')
  return [...pathname.split('/'), ...searchParams.values(), username, password, login]
    .flatMap((part) => [part, unescape(part)])
    .filter(({ length }) => length >= 4)
    .toSorted((a, b) => b.length - a.length)
}
