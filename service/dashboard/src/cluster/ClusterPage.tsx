import { api } from "../api/clients";
import { usePoll } from "../api/usePoll";
import { Page } from "../components/Page";
import { Panel } from "../components/Panel";
import { Stat, Stats } from "../components/Stat";
import { Empty, ErrorAlert, QueryState } from "../components/states";
import { formatBytes, formatCount, plural } from "../format";
import type { GetClusterResponse } from "../gen/weir/v1/api_pb";
import type { GetClusterMemoryResponse } from "../gen/weir/v1/monitor_pb";
import { residentBytes } from "./memory";
import { JobManagerTable, TaskManagerTable } from "./tables";

const MEMORY_INTERVAL_MS = 5000;

export default function ClusterPage() {
  const query = usePoll(["cluster"], (options) => api.jobs.getCluster({}, options));
  const memory = usePoll(["cluster memory"], (options) => api.monitor.getClusterMemory({}, options), {
    intervalMs: MEMORY_INTERVAL_MS,
  });
  const identity = query.data && `ID ${query.data.clusterId} · cluster version ${query.data.clusterVersion}`;
  return (
    <Page title="Cluster" description={identity}>
      <QueryState query={query}>
        {(cluster) => (
          <>
            <Totals cluster={cluster} memory={memory.data} />
            {memory.isLoadingError && <ErrorAlert title="Cannot load the memory usage" error={memory.error} />}
            <Panel title="Job managers" flush>
              <JobManagerTable cluster={cluster} memory={memory.data?.jobManagers ?? {}} />
            </Panel>
            <Panel title="Task managers" flush>
              {cluster.taskManagers.length ? (
                <TaskManagerTable taskManagers={cluster.taskManagers} memory={memory.data?.taskManagers ?? {}} />
              ) : (
                <Empty title="No task managers">
                  A provisioner starts them when a job needs slots. Without one, run{" "}
                  <code>weir cluster taskmanager</code>.
                </Empty>
              )}
            </Panel>
          </>
        )}
      </QueryState>
    </Page>
  );
}

const sum = (values: number[]) => values.reduce((total, value) => total + value, 0);

function Totals({ cluster, memory }: { cluster: GetClusterResponse; memory: GetClusterMemoryResponse | undefined }) {
  const { jobManagerInfos, taskManagers } = cluster;
  const active = jobManagerInfos.filter((it) => it.active).length;
  const draining = taskManagers.filter((it) => it.draining).length;
  const slots = sum(taskManagers.map((it) => it.slots));
  const free = sum(taskManagers.map((it) => it.freeSlots));
  const processes = memory && [...Object.values(memory.jobManagers), ...Object.values(memory.taskManagers)];
  return (
    <Stats>
      <Stat
        label="Active job managers"
        value={`${active} of ${jobManagerInfos.length}`}
        detail={`Leader term ${cluster.leaderTerm}`}
      />
      <Stat label="Task managers" value={formatCount(taskManagers.length)} detail={`${draining} draining`} />
      <Stat
        label="Slots in use"
        value={`${formatCount(slots - free)} of ${formatCount(slots)}`}
        detail={plural(free, "free slot")}
      />
      <Stat
        label="Memory"
        value={formatBytes(processes && sum(processes.map(residentBytes)))}
        detail="Resident, in all processes"
      />
    </Stats>
  );
}
