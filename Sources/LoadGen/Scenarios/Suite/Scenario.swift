// A run is a list of scenarios. This file chooses the list, and maps each scenario to the method that runs it.
import LabCluster
import LoadCore

enum Scenario: Hashable {
    /// Fills the folders of the embedded cluster.
    case dataSet(DataSet, WorkloadPlan)
    /// Starts the embedded cluster.
    case start
    case skipList, ingest, brokerRows, keyWrites, keyReads, followerReads
    case workload(WorkloadPlan)
    case rates(RatePlan, WorkloadPlan)
    case kubernetes(KubernetesPlan)
    case soak(WorkloadPlan)
    case groups, partitions, failover, chaos
    /// Says why a scenario does not run.
    case leftOut(String)
    case verify

    /// How many steps the progress display counts for it.
    var steps: Int {
        switch self {
        case .brokerRows: Suite.brokerSteps
        case .workload(let workload), .rates(_, let workload): workload.prepares ? 2 : 1
        case .kubernetes: 3
        // The workload counts the loading of its keys.
        case .leftOut, .dataSet: 0
        default: 1
        }
    }
}

extension SuitePlan {
    /// What a run of this plan does, in order.
    func scenarios(on target: Target) -> [Scenario] {
        if workload?.workload == .skiplist { return [.skipList] }
        let isEmbedded = target.cluster != nil
        var start: [Scenario] = isEmbedded ? [.start] : []
        if let dataSet, let workload { start.insert(.dataSet(dataSet, workload), at: 0) }
        // A comparison throws its samples' clusters away.
        let isUnread = workload?.requests != nil || workload?.existingTopic != nil
        let verify: [Scenario] = isUnread || (isSample && isEmbedded && !isReadBack) ? [] : [.verify]
        switch kind {
        case .main, .quick:
            var list: [Scenario] = isHeadlineOnly ? [.ingest] : [.skipList, .ingest, .brokerRows]
            list += [.keyWrites, .keyReads]
            if kind == .main, target.respEndpoints.count > 1 { list.append(.followerReads) }
            if isEmbedded, !injectsFaults {
                list.append(.leftOut("failover was left out, as asked"))
            } else if isEmbedded {
                list.append(nodes > 2 ? .failover : .leftOut("failover needs three nodes or more: skipped"))
            }
            return start + list + verify
        case .broker: return start + (isHeadlineOnly ? [.ingest] : [.ingest, .brokerRows]) + verify
        case .run, .search, .sweep:
            return start + (workload.map { load in [rates.map { .rates($0, load) } ?? .workload(load)] } ?? []) + verify
        case .kubernetes: return start + (kubernetes.map { [.kubernetes($0)] } ?? [])
        case .groups: return start + [.groups] + verify
        case .failover: return start + [.failover] + verify
        case .chaos: return start + [.chaos, .verify]
        case .partitions: return start + [.partitions]
        case .soak: return start + (workload.map { [.soak($0)] } ?? []) + verify
        }
    }
}

extension Suite {
    func run(_ scenario: Scenario) throws(LoadGenError) {
        switch (scenario, target) {
        case (.dataSet(let set, let workload), .embedded(let cluster)): try provide(set, for: workload, on: cluster)
        case (.start, .embedded(let cluster)): try start(cluster)
        case (.skipList, _): try skipList()
        case (.ingest, _): try ingestRecords()
        case (.brokerRows, _): try measureBroker()
        case (.keyWrites, _): try writeKeys()
        case (.keyReads, _): try readKeys("kv_read", try leaderPlan(plan.readSeconds))
        case (.followerReads, _): try readFromFollowers()
        case (.workload(let workload), _):
            if let requests = workload.requests { try send(requests, of: workload) } else { try measure(workload) }
        case (.rates(let rates, let workload), _): try measureRates(rates, of: workload)
        case (.kubernetes(let workload), _): try measure(workload)
        case (.groups, _): try consumerGroups()
        case (.partitions, .embedded(let cluster)): try manyPartitions(cluster)
        case (.soak(let workload), .embedded(let cluster)): try soak(workload, on: cluster)
        case (.failover, .embedded(let cluster)): try failover(cluster)
        case (.failover, .running(let cluster)): try failover(cluster)
        case (.chaos, .embedded(let cluster)): try chaos(cluster)
        case (.leftOut(let reason), _): progress.say(reason)
        case (.verify, _): try verify()
        case (.dataSet, _), (.start, _), (.partitions, _), (.soak, _), (.failover, _), (.chaos, _):
            throw .usage("\(plan.kind.rawValue) needs a cluster of Strata that LoadGen may disturb")
        }
    }
}
