import { expect, it } from 'vitest'
import { hiddenIn } from '../../src/agent/features/site/hidden-texts.ts'
import { newNetwork } from '../../src/client/operator.ts'
import { hideValues, readConfig, withoutSecrets } from '../../src/config/index.ts'

const { token } = newNetwork({ name: 'shop' })
const fileWith = (...lines: string[]) =>
  `#cloud-config\nmuster:\n  token: ${token}\n  alerts:\n    ${lines.join('\n    ')}\n`
const read = (...lines: string[]) => readConfig([{ path: 'site.yaml', text: fileWith(...lines) }], 'agent')

it.each([
  ['https://ntfy.sh/shop', 'ntfy'],
  ['https://:tk_1@ntfy.example.com/shop', 'ntfy'],
  ['https://hooks.slack.com/services/T/B/x', 'slack'],
  ['https://discord.com/api/webhooks/1/x/slack', 'slack'],
  ['http://monitor:9093/am/api/v2/alerts', 'alertmanager'],
  ['https://example.com/ntfy', 'json'],
])('takes %s for %s', (webhookUrl, format) => {
  expect(read(`webhook_url: ${webhookUrl}`).config?.alerts).toMatchObject({ webhookUrl, format })
})

it("sends Slack's format to the URL that Discord's button copies", () => {
  expect(read('webhook_url: https://discord.com/api/webhooks/1/x').config?.alerts).toMatchObject({
    webhookUrl: 'https://discord.com/api/webhooks/1/x/slack',
    format: 'slack',
  })
})

it.each(['', '/', '/api/v1/alerts'])("finds Alertmanager's API from the path '%s'", (path) => {
  const { config } = read(`webhook_url: http://monitor${path}`, 'format: alertmanager')
  expect(config?.alerts?.webhookUrl).toBe('http://monitor/api/v2/alerts')
})

it.each([
  'webhook_url: ntfy.sh/s3cret',
  'webhook_url: https://me:12/s3cret@example.com/',
  'webhook_url: https://me:100%@example.com/s3cret',
  'webhook_url: https://me:12#s3cret@example.com/',
  'webhook_url: https://ntfy.sh?auth=s3cret',
  'heartbeat_url: ftp://example.com/s3cret',
  'webhook_url "https://example.com/s3cret"',
  'url: https://example.com/s3cret',
])('refuses `%s` with one error, which does not repeat it', (line) => {
  const { diagnostics } = read(line)
  expect(diagnostics.filter(({ severity }) => severity === 'error')).toHaveLength(1)
  expect(JSON.stringify(diagnostics)).not.toContain('s3cret')
})

it('keeps both URLs out of Git, `config show` and logs', () => {
  const urls = ['https://example.com/s3cret-1', 'https://example.com/s3cret-2']
  const lines = [`webhook_url: ${urls[0]}`, `heartbeat_url: ${urls[1]}`, `# webhook_url: ${urls[0]}-old`]
  const { alerts } = read(...lines).config!
  expect(hideValues(fileWith(...lines), () => 'x') + JSON.stringify(withoutSecrets(alerts))).not.toContain(
    's3cret',
  )
  expect(hiddenIn(alerts)).toEqual(expect.arrayContaining(urls))
})
