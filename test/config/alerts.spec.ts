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
  ['https://discord.com/api/v10/webhooks/1/x/slack?thread_id=2', 'slack'],
  ['https://a.zulipchat.com/api/v1/external/slack_incoming?api_key=x&stream=1', 'slack'],
  [
    'https://prod-1.westeurope.logic.azure.com/workflows/1/triggers/manual/paths/invoke?sp=%2Frun&sig=x',
    'teams',
  ],
  [
    'https://a.b.environment.api.powerplatform.com/powerautomate/automations/direct/workflows/1?sig=x',
    'teams',
  ],
  ['https://chat.googleapis.com/v1/spaces/A/messages?key=k&token=t%3D', 'text'],
  [`https://example.com/chat/hooks/${'a1'.repeat(13)}`, 'text'],
  [`https://example.com/hooks/${'a1'.repeat(12)}/${'Tk'.repeat(24)}`, 'text'],
  ['https://api.telegram.org/bot1:A-b/sendMessage?chat_id=-100', 'telegram'],
  ['https://example.com/push/message?token=A1', 'gotify'],
  ['https://hooks.zapier.com/hooks/catch/1/a/', 'json'],
  ['https://example.com/a.logic.azure.com/hooks/deploy', 'json'],
])('takes %s for %s', (webhookUrl, format) => {
  expect(read(`webhook_url: ${webhookUrl}`).config?.alerts).toMatchObject({ webhookUrl, format })
})

it("sends Slack's format to the URL that Discord's button copies", () => {
  expect(read('webhook_url: https://discord.com/api/webhooks/1/x').config?.alerts).toMatchObject({
    webhookUrl: 'https://discord.com/api/webhooks/1/x/slack',
    format: 'slack',
  })
})

it("takes the text and the markup out of Telegram's URL, and asks for a chat", () => {
  const bot = 'https://api.telegram.org/bot1:s3cret'
  const { config } = read(`webhook_url: ${bot}/sendMessage?chat_id=7&text=hi&parse_mode=HTML`)
  expect(config?.alerts?.webhookUrl).toBe(`${bot}/sendMessage?chat_id=7`)
  const { diagnostics } = read(`webhook_url: ${bot}/getUpdates`)
  expect(diagnostics).toContainEqual(expect.objectContaining({ message: 'names no chat' }))
  expect(JSON.stringify(diagnostics)).not.toContain('s3cret')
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
