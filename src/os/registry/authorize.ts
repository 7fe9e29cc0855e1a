import { MusterError } from '../../errors/index.ts'
import { readBody } from '../../system/http.ts'
import type { Credentials } from './access.ts'
import { fieldsOf, parseJson, textOf } from '../../core/model/json.ts'
import type { HttpRequest, HttpResponse } from './transport.ts'

/** Tokens carry certificate chains. */
const tokenBytesMax = 256 * 1_024

export interface Challenge {
  /** The `WWW-Authenticate` header. */
  readonly header: string
  /** Who sent it. */
  readonly url: URL
  readonly scope: string
  readonly credentials: Credentials | undefined
}

/**
 * Answers a challenge for basic or token authentication with an `Authorization` header. If the credentials are missing or
 * refused, returns what the token service said. Throws ERR_REGISTRY_RESPONSE if the token service is faulty.
 */
export async function authorize(
  { header, url, scope, credentials }: Challenge,
  send: (url: URL, request: HttpRequest, authorization?: string) => Promise<HttpResponse>,
): Promise<string | { readonly refusal: string }> {
  const basic =
    credentials !== undefined && 'username' in credentials
      ? `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64')}`
      : undefined
  const bearer = /\bbearer\s(.*)/i.exec(header)?.[1]
  if (bearer === undefined) return basic ?? { refusal: '' }
  const parameter = (name: string): string =>
    new RegExp(`\\b${name}=(?:"([^"]*)|([^,]*))`, 'i').exec(bearer)?.slice(1).join('') ?? ''
  const realm = URL.parse(parameter('realm'))
  const faulty = (detail: string): MusterError =>
    new MusterError('ERR_REGISTRY_RESPONSE', { registry: url.host, detail: `its token service ${detail}` })
  // Credentials for an HTTPS registry never travel in the clear.
  if (realm === null || ![url.protocol, 'https:'].includes(realm.protocol)) throw faulty('has no HTTPS URL')
  // Only the server knows the repository's name if it serves it below a path, as Harbor does for a project.
  const scopes = [...new Set([scope, ...parameter('scope').split(' ')])].filter(Boolean)
  const service = parameter('service')
  let response: HttpResponse
  if (credentials !== undefined && 'identityToken' in credentials) {
    const grant = {
      grant_type: 'refresh_token',
      client_id: 'muster',
      refresh_token: credentials.identityToken,
    }
    const form = Buffer.from(new URLSearchParams({ service, scope: scopes.join(' '), ...grant }).toString())
    response = await send(realm, {
      method: 'POST',
      headers: { 'content-type': 'application/x-www-form-urlencoded' },
      body: { bytes: form.byteLength, open: () => [form] },
    })
  } else {
    realm.searchParams.set('service', service)
    for (const each of scopes) realm.searchParams.append('scope', each)
    response = await send(realm, {}, basic)
  }
  const body = String((await readBody(response.message, tokenBytesMax)) ?? '')
  const answer = fieldsOf(parseJson(body))
  const token = textOf(answer['token']) ?? textOf(answer['access_token'])
  if (response.status === 200 && token !== undefined) return `Bearer ${token}`
  // OAuth 2 refuses a refresh token with 400.
  if ([400, 401, 403].includes(response.status)) return { refusal: body }
  throw faulty(`${realm.host} sent no token (status ${response.status})`)
}
