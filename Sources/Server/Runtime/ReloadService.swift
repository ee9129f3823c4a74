// Reloads the configuration on SIGHUP and applies the reloadable settings. Other changes, and an invalid file, are only
// logged: a running node never stops because of its configuration file.
package import Logging
package import ServerConfig
import ServiceLifecycle
import UnixSignals
import UserInput

package struct ReloadService: Service {
    package let sources: SettingSources
    /// The settings at the node's start.
    let started: EffectiveSettings
    /// The configuration of the running node.
    package let node: ServerConfiguration
    let level: LogLevelControl
    let logger: Logger

    package init(
        sources: SettingSources, started: EffectiveSettings, node: ServerConfiguration, level: LogLevelControl,
        logger: Logger
    ) {
        self.sources = sources
        self.started = started
        self.node = node
        self.level = level
        self.logger = logger
    }

    package func run() async throws {
        var running = started
        let hangups = await UnixSignalsSequence(trapping: .sighup)
        // The file may have changed after the node had read it.
        if EarlySignals.takeHangup() { running = reload(from: running) }
        for await _ in hangups.cancelOnGracefulShutdown() { running = reload(from: running) }
        // A service that returns ends the node.
        try? await gracefulShutdown()
    }

    /// Reloads the settings and returns them; returns `running` if they are invalid.
    func reload(from running: EffectiveSettings) -> EffectiveSettings {
        do {
            let settings = try sources.effective()
            let configuration = try settings.configuration()
            func changed(_ setting: Setting, since other: EffectiveSettings) -> Bool {
                settings.given(setting)?.text != other.given(setting)?.text
            }
            let late = Setting.all.filter { !$0.isReloadable && changed($0, since: started) }
            let names = Setting.all.filter { $0.isReloadable && changed($0, since: running) }.map(\.name)
            level.level = configuration.logLevel
            node.adoptLimits(of: configuration)
            logger.notice(
                "the configuration was read again",
                metadata: ["changed": "\(names.isEmpty ? "nothing" : names.joined(separator: ","))"])
            if !late.isEmpty {
                logger.warning(
                    "these settings have changed and wait for a restart",
                    metadata: ["settings": "\(late.map(\.name).joined(separator: ","))"])
            }
            return settings
        } catch {
            logger.error("the configuration stays as it was", metadata: ["why": "\(error)"])
            return running
        }
    }
}
