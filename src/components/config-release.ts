export * from '../site-config/config-release.ts'
