// The details of a run as sentences and tables. They are made once; the terminal, report.md and report.html only lay
// them out.

/// Plain texts above and below an optional table. A terminal keeps a text's leading spaces.
struct RunSection {
    /// The heading in a page and in Markdown. It is not escaped, so it must not hold a user's text.
    var title: String
    var above: [String] = []
    var table: ReportTable?
    var below: [String] = []

    var text: String { Terminal.wrapped(above) + (table?.text ?? "") + Terminal.wrapped(below) }
    var html: String { Page.paragraphs(above) + (table?.html ?? "") + Page.paragraphs(below) }
    var markdown: String {
        MarkdownReport.paragraphs(above) + (table.map { $0.markdown + "\n" } ?? "") + MarkdownReport.paragraphs(below)
    }
}

/// No text begins with a scenario's name, because scripts look for its row that way.
struct RunSections {
    let report: RunReport
    /// Of more gaps or trials than these, only the longest are listed.
    let rowsMax: Int

    /// The details that the run has.
    var all: [RunSection] {
        let own: [RunSection?] = [results, gaps, stages(of: report.scenarios), limits(of: report.scenarios)]
        return (own + courses + [curve, profile, failover, chaos, verification]).compactMap(\.self)
    }

    /// Its subjects are capitalised, so that a script that looks for a scenario's row finds only that row.
    var headline: RunSection? {
        guard !report.headline.isEmpty else { return nil }
        var table = ReportTable(["", "result", "", "target", "verdict"], text: ["", "target", "verdict"])
        var notes: [String] = []
        for (subject, figures) in report.headline {
            if figures.isEmpty { table.add([subject, "–", "not measured", "", ""]) }
            for (index, line) in figures.flatMap(\.lines).enumerated() {
                let text = line.unit + (line.note.isEmpty ? "" : ", " + line.note)
                table.add([index == 0 ? subject : "", line.number, text, line.target, line.verdict])
            }
            if let floor = figures.first?.floorText { notes.append("  \(subject): \(floor)") }
        }
        notes = (notes.isEmpty ? [] : ["This machine's limits:"] + notes) + [HeadlineFigure.originOfTargets]
        if HeadlineFigure.all(of: report).contains(where: { $0.verdict?.text.hasPrefix("±") == true }) {
            notes.append(FigureVerdict.explanation)
        }
        return RunSection(title: "Targets and limits", table: table, below: notes)
    }

    var results: RunSection? {
        guard !report.scenarios.isEmpty else { return nil }
        var notes = ScenarioTable.rows(report).map { "  \($0.result.scenario): \($0.result.caption)" }
        notes.append("Latencies are in ms. " + ScenarioTable.clocks)
        if report.scenarios.contains(where: { $0.cost != nil }) { notes.append("The \(OperationCost.explanation).") }
        if report.headline.isEmpty, report.figureVerdicts.contains(where: { $0.text.hasPrefix("±") }) {
            notes.append(FigureVerdict.explanation)
        }
        return RunSection(title: "Results", table: ScenarioTable.table(report), below: notes)
    }

    var gaps: RunSection? {
        let timeline = RunTimeline(report)
        let all = timeline.gaps
        guard !all.isEmpty, let started = report.series?.startedMilliseconds else { return nil }
        var table = ReportTable(
            ["after", "UTC", "load", "no answer for", "fault"], text: ["load", "fault"], extra: ["UTC"])
        for gap in all.prefix(rowsMax).sorted(by: { $0.times.fromSeconds < $1.times.fromSeconds }) {
            let moment = WallTime(milliseconds: started + Int64(gap.times.fromSeconds * 1000)).iso8601
            table.add([RunTimeline.clock(gap.atSeconds), moment, gap.load, gap.length, gap.fault ?? "none"])
        }
        let isCut = timeline.series.contains { $0.gaps?.count ?? 0 >= AnswerGap.countMax }
        let count =
            (isCut ? "at least " : "") + "\(all.count), of which \(all.count { $0.fault == nil }) without a fault"
        let heading = "Gaps in the answers: \(count)." + (all.count > rowsMax ? " The \(rowsMax) longest:" : "")
        return RunSection(title: "Gaps in the answers", above: [heading], table: table)
    }

    func stages(of rows: [ScenarioResult]) -> RunSection? {
        let all = rows.compactMap { row in row.stages.map { (name: row.scenario, stages: $0) } }
        guard !all.isEmpty else { return nil }
        let names = WriteStages.names.map(\.stage).filter { all.flatMap(\.stages.parts).map(\.stage).contains($0) }
        var table = ReportTable([""] + names + ["sum"], text: [""], extra: names.suffix(2) + ["sum"])
        for (name, stages) in all {
            let cells = names.map { stage -> String in
                guard let part = stages.parts.first(where: { $0.stage == stage }) else { return "–" }
                // A p99 needs ten writes beyond it.
                let bound = stages.writes < 1000 ? nil : part.p99BoundSeconds
                return NumberText.milliseconds(part.meanSeconds)
                    + (bound.map { " (\(Scale.label($0 * 1000, .ratio)))" } ?? "")
            }
            table.add(["in \(name)"] + cells + [NumberText.milliseconds(stages.totalSeconds)])
        }
        let title = "Where one write's time goes"
        return RunSection(
            title: title, above: [title + ": mean ms of each stage (upper bound of its p99)"], table: table,
            below: names.contains(WriteStages.untimed)
                ? ["\"outside\" is the time spent \(WriteStages.untimedPlaces)."] : [])
    }

    func limits(of rows: [ScenarioResult]) -> RunSection? {
        let lines = rows.compactMap { row in
            row.bottleneck.map { "  in \(row.scenario): \($0.finding) Busy: \($0.usesText)." }
        }
        return lines.isEmpty ? nil : RunSection(title: "What limits the rate", above: ["What limits the rate:"] + lines)
    }

    /// One for each load whose rate changes, and for each replay.
    var courses: [RunSection] {
        report.scenarios.filter { $0.course != nil || $0.replay != nil }.map { row in
            var section = RunSection(title: row.replay == nil ? "The changing rate" : "The replay")
            section.below = (row.course?.recoveries.map(\.text) ?? []) + (row.replay?.sentences ?? [])
            guard let course = row.course else { return section }
            section.above = ["Over time in \(row.scenario), by the operations' scheduled start:"]
            section.table = ReportTable(["seconds", "offered/s", "reached/s", "p50", "p99", "max ms", "waiting"])
            for part in course.parts {
                var cells = [
                    [part.fromSeconds, part.untilSeconds].map(LoadCourse.text(seconds:)).joined(separator: "–")
                ]
                cells += [part.offeredPerSecond, part.reachedPerSecond].map(NumberText.rate)
                cells += [part.p50Seconds, part.p99Seconds, part.maximumSeconds].map(NumberText.milliseconds)
                section.table?.add(cells + [NumberText.grouped(part.waiting)])
            }
            return section
        }
    }

    /// The rates of a search or a sweep.
    var curve: RunSection? {
        guard let curve = report.curve else { return nil }
        let extra = ["failed", "backlog/s", "LoadGen lag p99"]
        var table = ReportTable(
            ["offered/s", "done/s", "p50", "p99", "p99.9", "max ms"] + extra + [""], text: [""], extra: extra)
        var (reasons, said): ([String], Set<Substring>) = ([], [])
        let answer = curve.answer(isSearch: report.isSearch)
        for point in curve.ascending {
            var cells = [point.offeredPerSecond, point.achievedPerSecond].map(NumberText.rate)
            cells += ScenarioTable.percentiles(of: point.response)
            cells += [
                NumberText.grouped(point.counts.error &+ point.counts.unknown),
                NumberText.rate(max(0, point.backlogPerSecond)),
            ]
            // The lag has as many samples as the response time.
            cells.append(
                NumberText.milliseconds(point.response.value(at: 0.99) == nil ? nil : point.latenessP99Seconds))
            let mark = point != answer ? "" : curve.sustained == nil ? " ◀ knee" : " ◀ sustained"
            table.add(cells + [point.isSustained ? "ok" + mark : "✗"], isBad: !point.isSustained)
            // A reason that differs only in its numbers is given once, at its lowest rate.
            let new = point.misses.filter { said.insert($0.filter { $0.isLetter }[...]).inserted }
            if !new.isEmpty { reasons.append("  ✗ first at \(point.name): \(new.joined(separator: "; "))") }
        }
        return RunSection(
            title: "Each rate", above: ["Rates of \(curve.workload) under \(curve.objective):"], table: table,
            below: reasons + [curve.conclusion(isSearch: report.isSearch)])
    }

    private var profile: RunSection? {
        report.profile.map { profile in
            let lines = profile.hottest(5).map { "  \($0.share)  \($0.function)" }
            return RunSection(
                title: "Where the processor time goes", above: ["the servers' hottest functions, by self time:"] + lines
            )
        }
    }

    var failover: RunSection? {
        guard let result = report.failover else { return nil }
        var lines = result.summary
        if let wait = report.longestFailoverWaitSeconds { lines.append("  longest wait \(RunTimeline.length(wait))") }
        if result.trials.count > rowsMax { lines.append("  the \(rowsMax) longest:") }
        var table = ReportTable(
            ["trial", "leader", "gap", "first success", "caught up ms", "failed"], text: ["leader"])
        for trial in result.trials.sorted(by: { $0.gapSeconds > $1.gapSeconds }).prefix(rowsMax) {
            var times = [trial.gapSeconds, trial.firstSuccessSeconds, trial.caughtUpSeconds].map(
                NumberText.milliseconds)
            if trial.censored { times[0] = "≥ " + times[0] }
            let failed = NumberText.grouped(trial.counts.error &+ trial.counts.unknown)
            table.add(
                ["\(trial.trial)", "\(trial.victim) → \(trial.successor)"] + times + [failed], isBad: trial.censored)
        }
        return RunSection(title: "Failover", above: lines, table: table)
    }

    var chaos: RunSection? {
        guard let result = report.chaos else { return nil }
        var head = "chaos of seed \(result.seed): \(NumberText.counted(result.events.count, "fault"))"
        if let slowest = result.events.max(by: { $0.recovery < $1.recovery }) {
            head += ", slowest recovery \(NumberText.fixed(slowest.recovery, 1)) s after \(slowest.fault)"
        }
        let counts = "  " + result.counts.map { "\($0.fault) ×\($0.count)" }.joined(separator: ", ")
        var section = RunSection(title: "Unavailability during faults", above: [head, counts])
        section.below = result.events.compactMap { event in
            guard let bytes = event.catchUp else { return nil }
            let sizes = [bytes.sentBytes, bytes.lackedBytes, bytes.boundBytes].map(NumberText.grouped)
            return "  \(event.nodes.joined(separator: "+")) after \(event.fault): sent \(sizes[0]) bytes, lacked "
                + "\(sizes[1]), bound \(sizes[2])" + (bytes.isExceeded ? "   EXCEEDED" : "")
        }
        guard let kinds = result.unavailability, !kinds.isEmpty else { return section }
        section.above.append(
            "unavailability: longest time without an acknowledged write until the next fault, in seconds")
        section.table = ReportTable(
            ["fault", "target", "times", "median", "max", "bound", "counted", "with the fault", ""],
            text: ["fault", "target", "counted", ""], extra: ["with the fault"])
        for kind in kinds {
            var cells = [kind.fault, kind.target, "\(kind.times)"]
            cells += [kind.p50Seconds, kind.maxSeconds, kind.boundSeconds].map { NumberText.fixed($0, 2) }
            cells += [
                kind.afterFault ? "from its end" : "from its start",
                kind.maxWithFaultSeconds.map { NumberText.fixed($0, 2) } ?? "",
            ]
            section.table?.add(
                cells + [kind.exceeded > 0 ? "EXCEEDED ×\(kind.exceeded)" : ""], isBad: kind.exceeded > 0)
        }
        return section
    }

    var verification: RunSection? {
        guard let result = report.verification else { return nil }
        let counts = [
            result.keysChecked, result.recordsChecked, result.lost, result.corrupt, result.recordsDuplicated,
            result.unknownFound,
        ].map(NumberText.grouped)
        let lines = [
            "verify \(result.afterRestart ? "after a restart of every node" : "without a restart"), in "
                + "\(NumberText.fixed(result.seconds, 1)) s (\(counts[5]) writes of unknown outcome were stored):",
            "  \(counts[0]) keys and \(counts[1]) records read back: \(counts[2]) lost, \(counts[3]) corrupt, "
                + "\(counts[4]) duplicated",
        ]
        return RunSection(title: "The check of the data", above: lines + result.examples.map { "  ✗ \($0)" })
    }

    var checks: RunSection {
        var table = ReportTable(["check", "result", "detail"], text: ["check", "result", "detail"])
        for check in report.checks {
            let word = check.passed ? "passed" : check.isFailure ? "FAILED" : "warning"
            table.add([check.check, word, check.detail], isBad: !check.passed)
        }
        return RunSection(title: "Checks", table: table)
    }

    /// The machine, the servers' configuration, and then the machine's floors.
    var surroundings: RunSection {
        let (machine, identity) = (report.environment, report.identity)
        let servers = [identity.security.map { "security \($0)" }, report.servers?.text, report.foreignSystem]
        var lines = [
            "host \(machine.host): \(machine.cpu), \(machine.processorsText), \(machine.memoryText), "
                + "\(machine.fileSystem), Linux \(machine.kernel)",
            "\(NumberText.counted(report.nodes, "node")), \(identity.topology) · disk \(identity.backend) · allocator "
                + "\(identity.allocator) · \(identity.durability) · peers \(identity.transport)",
            (["Swift \(machine.swift) \(machine.build)", "seed \(report.seed)"] + servers.compactMap(\.self)).joined(
                separator: " · "),
        ]
        if let floor = report.floor {
            let times = [floor.minimumSeconds, floor.p50Seconds].map(NumberText.milliseconds)
            let large = floor.bytesPerSecond.map { " · large writes \(NumberText.threeDigits($0 / 1e6)) MB/s" }
            lines.append("floor: fdatasync 4 KiB min \(times[0]) p50 \(times[1]) ms" + (large ?? ""))
        }
        if let floors = report.machineFloors {
            lines.append("floor: " + floors.facts.map { "\($0.name) \($0.text)" }.joined(separator: " · "))
        }
        return RunSection(title: "Environment", above: lines)
    }
}
