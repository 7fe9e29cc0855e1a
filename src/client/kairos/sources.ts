import { createReport } from '../../config/diagnostics.ts'
import { type ConfigSource, locate } from '../../config/positions.ts'
import { messageOf, MusterError } from '../../errors/index.ts'
import { type DownloadOptions, openUrl, shownUrl } from '../../system/download.ts'
import { readBody } from '../../system/http.ts'
import { savedText } from '../../system/saved-text.ts'
import { textAt } from './tree.ts'

/** A file, the one that its `config_url` names, and so on. */
export type SourceChain = readonly ConfigSource[]

/** Ends a chain whose server makes up a new URL each time. */
const chainMax = 8

/** No larger configuration is read. */
const bytesMax = 1_048_576

/** Follows the `config_url` of each file, and fetches each URL once. Throws ERR_CONFIG_URL. */
export async function withRemoteFiles(
  files: readonly ConfigSource[],
  options: DownloadOptions,
): Promise<readonly SourceChain[]> {
  const fetched = new Map<string, ConfigSource>()
  const chains: SourceChain[] = []
  for (const file of files) {
    const chain = [file]
    for (let url = urlIn(file); url !== undefined; url = urlIn(chain.at(-1)!)) {
      if (chain.length > chainMax) throw unfetched(url, `it comes after ${chainMax} others`)
      const source = fetched.get(url) ?? (await download(url, options))
      if (chain.includes(source)) break
      fetched.set(url, source)
      chain.push(source)
    }
    chains.push(chain)
  }
  return chains
}

function urlIn(source: ConfigSource): string | undefined {
  return textAt(locate(source, createReport(new Map())), 'config_url')
}

async function download(url: string, options: DownloadOptions): Promise<ConfigSource> {
  if (url.includes('{{')) throw unfetched(url, 'it has a template, which only a machine can fill in')
  if (!/^https?:$/.test(URL.parse(url)?.protocol ?? ''))
    throw unfetched(url, 'it is not an HTTP or HTTPS URL')
  options.say?.(`fetching ${shownUrl(url)}`)
  const bytes = await openUrl(url, { ...options, staysOnHttps: /^https:/i.test(url) })
    .then(({ body }) => readBody(body, bytesMax))
    .catch((error: unknown) => {
      options.signal.throwIfAborted()
      throw unfetched(url, messageOf(error))
    })
  if (bytes === undefined) throw unfetched(url, 'it is larger than 1 MiB')
  return { path: shownUrl(url), ...savedText(bytes) }
}

function unfetched(url: string, detail: string): MusterError {
  return new MusterError('ERR_CONFIG_URL', { url: shownUrl(url), detail })
}
