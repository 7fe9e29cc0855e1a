import { clippedWord } from '../../../api/report-limits.ts'
import type { MetricsInput, Sample } from './catalogue.ts'
import { metricCatalogue } from './catalogue.ts'

/** All metrics in Prometheus' text format, version 0.0.4. */
export function metricsText(input: MetricsInput): string {
  return metricCatalogue
    .flatMap(({ name, type, help, labels = [], read }) => {
      const values = read(input) ?? []
      const samples: readonly Sample[] = typeof values === 'number' ? [[values]] : values
      const lines = samples.map(([value, ...texts]) => {
        const pairs = labels.map(
          (label, index) => `${label}="${clippedWord(texts[index] ?? '').replaceAll(/["\\]/g, '\\$&')}"`,
        )
        return `${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}\n`
      })
      return lines.length === 0 ? [] : [`# HELP ${name} ${help}\n`, `# TYPE ${name} ${type}\n`, ...lines]
    })
    .join('')
}
