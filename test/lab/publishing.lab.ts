// Proves that `npm run release` builds the last commit twice with the same result, and that its command makes an ISO
// from the published base without being told where that is.
import { once } from 'node:events'
import { createReadStream, globSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { expect, it } from 'vitest'
import { mustRun } from '../../src/lab/run.ts'
import { repository } from '../../src/os/image/kit.ts'
import { scratchDirectory } from '../../src/system/disposable.ts'
import { timeFactor } from '../support/time-factor.ts'
import { provideSpdxTools } from '../support/tools.ts'

const timeoutMs = 1_800_000 * timeFactor

it.skipIf(process.getuid?.() !== 0)(
  'a release is reproducible, and finds its own base (needs root)',
  async () => {
    using home = scratchDirectory(join(tmpdir(), 'muster-publishing-'))
    const out = join(home.path, 'out')
    const sh = (script: string): Promise<string> =>
      mustRun(['env', '--chdir', home.path, 'sh', '-ec', script], { timeoutMs })
    await using server = createServer(({ url = '' }, response) =>
      createReadStream(join(out, basename(url))).pipe(response),
    )
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

    await sh(`openssl genpkey -algorithm ed25519 -out key
npm --prefix '${repository}' run release -- --key "$PWD/key" --out '${out}' --url ${url} --arch amd64 --k3s none \\
  --only debian --only executable --only base -- --firmware none --compression 3`)

    const said = await sh(`install out/muster-*-linux-x64 muster; export HOME=$PWD
./muster init shop --machines 1 --ssh-key none --erase ask --k3s none; cd shop; ../muster iso 2>&1`)
    expect(said).toContain(`downloading ${url}/`)
    const sboms = globSync(join(out, '*.spdx.json'))
    expect(sboms).toHaveLength(4)
    for (const sbom of sboms) {
      await mustRun([await provideSpdxTools(), '--infile', sbom], { timeoutMs })
      expect(readFileSync(sbom, 'utf8')).toContain('pkg:npm/zod@')
    }
    for (const notices of [
      'cat out/*.notices.txt',
      'tar -xOf out/*.tgz package/dist/NOTICES',
      'dpkg-deb --fsys-tarfile out/*.deb | tar -xO ./usr/share/doc/muster/copyright',
    ])
      expect(await sh(`${notices} | grep -E '^(yaml|zod) '`)).toMatch(/^yaml .*\nzod /)
  },
  timeoutMs,
)
