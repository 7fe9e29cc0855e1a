import assert from 'node:assert/strict'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { address4Of } from '../../../src/lab/addresses.ts'
import type { Lab } from '../../../src/lab/lab.ts'
import { readIfPossible } from '../../../src/system/files.ts'
import { startAvahi } from '../../support/avahi.ts'
import { saveImage, webServer } from '../../support/container-image.ts'
import { realK3s } from '../../support/site.ts'
import { timeFactor } from '../../support/time-factor.ts'
import { eventually } from '../support/kubernetes.ts'
import { atGateway } from '../support/registry.ts'
import { Till } from '../support/till.ts'

// An application that acknowledges a row once it is on its volume, and a client on the LAN that keeps adding rows.

/** With a real k3s, the client comes through Traefik. */
const port = realK3s === undefined ? 8_090 : 80
const curl = `curl -fsS --noproxy '*' --connect-timeout 1 --max-time ${5 * timeFactor}`

const cgi = (line: string): string =>
  `#!/busybox sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\n${line}\n`

/** Writes the sources of a version. */
export function writeLedger(directory: string, version: string): void {
  mkdirSync(directory, { recursive: true })
  const app = {
    name: 'ledger',
    version,
    settle: '2s',
    timeout: `${300 * timeFactor}s`,
    parts: [{ name: 'ledger', manifests: 'ledger.yaml' }],
    images: [{ name: 'example.com/ledger', archive: 'ledger.tar' }],
  }
  writeFileSync(join(directory, 'app.yaml'), JSON.stringify(app))
  copyFileSync(new URL('ledger.yaml', import.meta.url), join(directory, 'ledger.yaml'))
  saveImage(join(directory, 'ledger.tar'), 'example.com/ledger:latest', {
    ...webServer(version),
    // A row begins its own line, whatever a power cut has left of the one before.
    'www/cgi-bin/add': cgi(
      `printf '\\n%s\\n' "$QUERY_STRING" >>/data/rows && /busybox sync /data/rows /data && echo committed`,
    ),
    'www/cgi-bin/rows': cgi('/busybox cat /data/rows && echo end'),
    // It exits as a Java program does.
    start: `trap 'echo >>/data/stops; exit 143' TERM; /busybox httpd -f -h /www & wait`,
    'www/cgi-bin/stops': cgi('/busybox cat /data/stops | /busybox wc -l'),
  })
}

function urlsOf(lab: Lab): readonly string[] {
  return lab.hosts.map(({ index }) => `http://${address4Of(index)}:${port}`)
}

function committedFile({ state }: Lab): string {
  return join(state.directory, 'committed')
}

/** The rows that the application has acknowledged, in their order. */
export function committedRows(lab: Lab): readonly string[] {
  return readIfPossible(committedFile(lab))?.match(/^\d+(?=\n)/gm) ?? []
}

export function resetCommitted(lab: Lab, rows: readonly string[]): void {
  writeFileSync(committedFile(lab), rows.map((row) => `${row}\n`).join(''))
}

/** The client adds rows during the work, and until three more are acknowledged after it. */
export async function whileWriting(lab: Lab, work: () => Promise<unknown>, restSeconds = 0.3): Promise<void> {
  const script = `while :; do for url; do
    row=$(date +%s%N)
    [ "$(${curl} "$url/cgi-bin/add?$row")" != committed ] || echo "$row" >>"$0"
    sleep ${restSeconds}
  done; done`
  const client = await lab.spawn('laptop', ['sh', '-c', script, committedFile(lab), ...urlsOf(lab)])
  try {
    await work()
    await moreRows(lab)
  } finally {
    await client.stop()
  }
}

export async function moreRows(lab: Lab): Promise<void> {
  const wanted = committedRows(lab).length + 3
  await eventually(
    lab,
    () => 'the application takes no rows',
    300,
    async () => committedRows(lab).length >= wanted || undefined,
  )
}

/** Waits until every node gives the LAN such an answer, and returns the last. */
export async function answerTo(lab: Lab, path: string, expected: RegExp): Promise<string> {
  let answer = ''
  for (const url of urlsOf(lab)) {
    const ask = async (): Promise<true | undefined> => {
      const { stdout, stderr } = await lab.exec('laptop', ['sh', '-c', `${curl} ${url}${path}`])
      answer = stdout + stderr
      return expected.test(answer) || undefined
    }
    await eventually(lab, () => `${url}${path} answers ${answer}`, 180, ask)
  }
  return answer
}

export async function storedRows(lab: Lab): Promise<ReadonlySet<string>> {
  return new Set((await answerTo(lab, '/cgi-bin/rows', /end\n$/)).match(/^\d+$/gm))
}

export async function checkRows(lab: Lab): Promise<void> {
  const committed = committedRows(lab)
  const stored = await storedRows(lab)
  const lost = committed.filter((row) => !stored.has(row))
  assert.equal(lost.length, 0, `${lost.length} of ${committed.length} committed rows are lost`)
}

/** A computer that has just started finds the application by the site's name. */
export async function checkName(lab: Lab): Promise<void> {
  using avahi = await startAvahi(atGateway(lab))
  const till = new Till(lab, avahi, `http://shop.local:${port}`)
  await eventually(
    lab,
    () => 'shop.local does not answer',
    120,
    async () => (await till.get()) || undefined,
  )
}
