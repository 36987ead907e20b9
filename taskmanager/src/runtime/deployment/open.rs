//! Creates and opens the operators of one subtask, on a thread that may block. This restores keyed state, opens connectors, and commits
//! what the restored snapshot had prepared.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use tokio::runtime::Handle;
use weir_common::clock::Clock;
use weir_common::config::S3Config;
use weir_common::ids::{AttemptId, JobId, SubtaskId};
use weir_common::key_group::{KeyGroupRange, hash_key};
use weir_connectors_api::{JobManagers, LookupContext, SinkContext, SourceContext};
use weir_dataflow::held::lifecycle;
use weir_dataflow::row_problems::RowProblems;
use weir_dataflow::schema::decode_schema;
use weir_dataflow::state::SPLITS_LIST;
use weir_dataflow::{
    Error, KeyedState, LookupTable, OpenContext, Operator, OperatorInfo, OperatorStates, Result,
    SlotWaker,
};
use weir_layout::Migration;
use weir_layout::input_schemas;
use weir_operators::jar::{JarSink, JarSource};
use weir_operators::lease::Lease;
use weir_operators::lookup_join::LookupJoinOperator;
use weir_operators::sink::SinkOperator;
use weir_operators::source::SourceOperator;
use weir_proto::v1;
use weir_proto::v1::operator::Kind;
use weir_snapshot::rescale::{keyed_parts, range_from_proto};
use weir_state::{LocalCopies, PartedState, RestoreSource, StateMemory, StateOptions};

use super::restore::{Share, check_schema, lists, share};
use super::successor::Predecessors;
use super::wiring::vertex;
use crate::runtime::chain::{ChainedOperator, state_schema};
use crate::runtime::events::millis;
use crate::runtime::resources::connectors::Connectors;
use crate::runtime::state::backend::{KeyedBackend, NoState, RocksBackend, SnapshotTargets};
use crate::runtime::subtask::Opened;
use crate::user_code::function::{FunctionAttempt, FunctionHost, FunctionOptions};

/// The snapshot that an attempt starts from.
pub struct Restore {
    pub manifest: v1::Manifest,
    pub source: RestoreSource,
    /// The state that the operators of the new graph expect.
    pub wanted: Vec<v1::OperatorDescription>,
}

/// What all subtasks of a deployment share.
pub struct Site {
    pub job: JobId,
    pub attempt: AttemptId,
    pub graph: v1::JobGraph,
    /// All subtasks of the job that run here, also those of other regions.
    pub subtasks: Vec<SubtaskId>,
    /// Where each subtask of the region reports the rows that it drops.
    pub row_problems: BTreeMap<SubtaskId, RowProblems>,
    pub options: Arc<BTreeMap<String, String>>,
    /// The snapshot to start from.
    pub restore: Option<Restore>,
    /// The subtasks that hand over their progress since that snapshot.
    pub predecessors: Option<Arc<Predecessors>>,
    pub targets: Arc<SnapshotTargets>,
    pub folder: PathBuf,
    /// The memory that all RocksDB databases of the process share.
    pub memory: Arc<StateMemory>,
    /// Files of the job's checkpoints on this machine.
    pub copies: Option<Arc<LocalCopies>>,
    /// The memory for the cached state of all operators in the process.
    pub state_cache_bytes: u64,
    /// One stateful operator's share of it.
    pub operator_bytes: usize,
    /// The memory for the buffers of each source and sink.
    pub connector_bytes: usize,
    /// The pool that native operators borrow from.
    pub working_sets: Arc<weir_dataflow::MemoryPool>,
    pub clock: Clock,
    pub s3: S3Config,
    /// The secrets and local paths that jobs may use.
    pub job_access: weir_connectors_api::JobAccess,
    /// How Python and Java functions are run.
    pub functions: FunctionOptions,
    /// Grants memory to function workers.
    pub account: Option<Arc<crate::memory::account::Account>>,
    pub connectors: Arc<dyn Connectors>,
    /// For sinks that call the job managers.
    pub job_managers: JobManagers,
    /// For sinks that update rows by key.
    pub lease: Lease,
    /// Where connectors' asynchronous I/O runs.
    pub runtime: Handle,
}

/// An operator of a subtask, with what it starts from.
struct Link<'a> {
    spec: &'a v1::Operator,
    context: OpenContext,
    share: Share,
    migration: Option<Migration>,
}

/// Whether the operator keeps state by key.
pub fn is_stateful(operator: &v1::Operator) -> bool {
    match &operator.kind {
        Some(Kind::Hosted(hosted)) => hosted.keyed,
        _ => weir_operators::is_keyed(operator),
    }
}

/// The number of key groups of a vertex. Only hosted vertices have their own.
pub fn max_parallelism(graph: &v1::JobGraph, vertex: &v1::Vertex) -> u32 {
    match vertex.max_parallelism {
        0 => graph.max_parallelism,
        own => own,
    }
}

impl Site {
    fn function_host(&self) -> FunctionHost<'_> {
        // A slot runs the subtasks with the same index.
        let slots = BTreeSet::from_iter(self.subtasks.iter().map(|subtask| subtask.index));
        let attempt = FunctionAttempt {
            job: &self.job,
            id: self.attempt,
            account: self.account.as_ref(),
            slots: slots.len(),
            is_handover: self.predecessors.is_some(),
        };
        FunctionHost {
            graph: &self.graph,
            options: &self.functions,
            folder: &self.folder,
            s3: &self.s3,
            runtime: &self.runtime,
            attempt: Some(attempt),
        }
    }

    /// Restores the keyed state of a hosted operator instance. Blocks.
    pub fn restore_state(
        &self,
        vertex: &v1::Vertex,
        operator: &v1::Operator,
        index: u32,
    ) -> Result<(OperatorInfo, Box<dyn KeyedBackend>)> {
        let info = self.info(vertex, operator, index);
        let state = self.open_state(operator, &info, &self.share(&info))?;
        Ok((info, state))
    }

    /// Opens all operators of a subtask. Blocks.
    ///
    /// # Errors
    /// If an operator cannot be opened. Those that were opened are closed again.
    pub fn open(&self, subtask: SubtaskId, waker: &SlotWaker) -> Result<Opened> {
        Opened::default().or_closed(|opened| {
            let vertex = vertex(&self.graph, subtask.vertex.0)?;
            opened.in_flight = self.restored_in_flight(vertex, subtask.index)?;
            for link in self.links(subtask, waker)? {
                self.make_link(&link, opened)?;
                self.open_link(link, opened)?;
            }
            Ok(())
        })
    }

    /// The part of [`Self::open`] that can run beside the predecessors: restores the state and connects the sinks. Blocks.
    pub fn make(&self, subtask: SubtaskId, waker: &SlotWaker) -> Result<Opened> {
        let links = self.links(subtask, waker)?;
        Opened::default()
            .or_closed(|made| links.iter().try_for_each(|link| self.make_link(link, made)))
    }

    /// Opens the operators from [`Self::make`] with the lists that the predecessors have `handed` over, instead of the snapshot's. Blocks.
    pub fn take_over(
        &self,
        subtask: SubtaskId,
        waker: &SlotWaker,
        made: &mut Opened,
        handed: &[v1::OperatorSnapshot],
    ) -> Result<()> {
        for mut link in self.links(subtask, waker)? {
            let parts = handed.iter().filter(|it| it.operator_uid == link.spec.uid);
            let parts: Vec<_> = parts.collect();
            let parallelism = link.context.info.parallelism;
            link.context.restored = lists(&parts, subtask.index, parallelism);
            let own = parts
                .iter()
                .filter(|it| it.subtask % parallelism == subtask.index);
            let own = own.flat_map(|part| part.states.iter().cloned());
            // The predecessors have applied it.
            link.context.event_time_reset = None;
            link.context.inherited = Some(OperatorStates::from_parts(own));
            self.open_link(link, made)?;
        }
        Ok(())
    }

    /// Removes the local copies that no subtask of the job needs here. Blocks.
    pub fn forget_copies(&self) {
        let Some(copies) = &self.copies else {
            return;
        };
        let mut needed = Vec::new();
        for subtask in &self.subtasks {
            let (Some(from), Ok(vertex)) = (&self.restore, vertex(&self.graph, subtask.vertex.0))
            else {
                continue;
            };
            for operator in &vertex.chain {
                let info = self.info(vertex, operator, subtask.index);
                needed.extend(keyed_parts(&from.manifest, &info.uid, info.key_groups()));
            }
        }
        let files = needed.into_iter().flat_map(|part| &part.files);
        copies.retain(files.map(|file| file.path.as_str()));
    }

    /// The subtask's operators in reverse order, so that a sink connects while the state before it is restored.
    fn links(&self, subtask: SubtaskId, waker: &SlotWaker) -> Result<Vec<Link<'_>>> {
        let vertex = vertex(&self.graph, subtask.vertex.0)?;
        let mut inputs = input_schemas(&self.graph, vertex.id)?;
        let mut links = Vec::new();
        for spec in &vertex.chain {
            let must_be_first = spec.kind.as_ref().is_some_and(|kind| {
                matches!(kind, Kind::Source(_)) || !kind.python_functions().is_empty()
            });
            if must_be_first && !links.is_empty() {
                return Err(Error::Config(format!(
                    "'{}' is not the first operator of its chain",
                    spec.name
                )));
            }
            let output = match spec.output_schema.is_empty() {
                true => Arc::new(Schema::empty()),
                false => decode_schema(&spec.output_schema)?,
            };
            let inputs = std::mem::replace(&mut inputs, vec![Arc::clone(&output)]);
            let info = self.info(vertex, spec, subtask.index);
            let mut share = self.share(&info);
            let migration = self.migration(&info, &mut share)?;
            let context = self.context(&info, inputs, &output, &share, waker);
            links.push(Link {
                spec,
                context,
                share,
                migration,
            });
        }
        links.reverse();
        Ok(links)
    }

    fn info(&self, vertex: &v1::Vertex, operator: &v1::Operator, index: u32) -> OperatorInfo {
        let subtask = SubtaskId::from(v1::SubtaskId {
            vertex: vertex.id,
            index,
        });
        let problems = self.row_problems.get(&subtask).cloned().unwrap_or_default();
        let row_problems = if weir_job::hosted::decides_held_rows(&self.graph) {
            problems.of_operator(operator)
        } else {
            problems.of_operator(&v1::Operator {
                holding: None,
                ..operator.clone()
            })
        };
        OperatorInfo {
            job: self.job.clone(),
            job_name: self.graph.name.as_str().into(),
            attempt: self.attempt,
            uid: operator.uid.as_str().into(),
            name: operator.name.as_str().into(),
            subtask: index,
            parallelism: vertex.parallelism,
            max_parallelism: max_parallelism(&self.graph, vertex),
            row_problems,
        }
    }

    fn share(&self, info: &OperatorInfo) -> Share {
        let Some(from) = &self.restore else {
            return Share::default();
        };
        let groups = info.key_groups();
        share(
            &from.manifest,
            &info.uid,
            info.subtask,
            info.parallelism,
            groups,
        )
    }

    fn migration(&self, info: &OperatorInfo, share: &mut Share) -> Result<Option<Migration>> {
        let wanted = self.restore.as_ref().and_then(|from| {
            let same = |new: &&v1::OperatorDescription| *new.operator_uid == *info.uid;
            from.wanted.iter().find(same)
        });
        share.migration(wanted)
    }

    /// The job's own checkpoints were taken after the reset.
    fn event_time_reset(&self) -> Option<v1::EventTimeReset> {
        let is_own = self.restore.as_ref()?.manifest.job_id == self.job.as_str();
        self.graph.event_time_reset.filter(|_| !is_own)
    }

    fn context(
        &self,
        info: &OperatorInfo,
        input_schemas: Vec<SchemaRef>,
        output: &SchemaRef,
        share: &Share,
        waker: &SlotWaker,
    ) -> OpenContext {
        OpenContext {
            info: info.clone(),
            input_schemas,
            output_schema: Arc::clone(output),
            restored: share.states.clone(),
            restored_at_ms: self.restore.as_ref().map(|from| from.manifest.created_ms),
            event_time_reset: self.event_time_reset(),
            inherited: None,
            waker: waker.clone(),
            clock: self.clock.clone(),
            memory_bytes: self.operator_bytes,
            memory_pool: Some(Arc::clone(&self.working_sets)),
            job_options: Arc::clone(&self.options),
            s3: self.s3.clone(),
        }
    }

    fn open_source(&self, spec: &v1::Source, context: &OpenContext) -> Result<Box<SourceOperator>> {
        let schema = decode_schema(&spec.read_schema)?;
        let splits = context.restored.get(SPLITS_LIST).to_vec();
        let (access, runtime) = (self.job_access.clone(), self.runtime.clone());
        let wait = self.connectors.source_wait(&self.graph, &context.info.uid);
        let source = SourceContext {
            buffer_bytes: self.connector_bytes,
            ..SourceContext::new(context, schema, splits, &self.graph, wait, access, runtime)
        };
        let python = self.function_host().open_in_source(spec, context)?;
        let reader = self.connectors.open_source(spec, source)?;
        let replay = self.graph.replay.as_ref();
        let replay = replay.and_then(|replay| replay.sources.get(&*context.info.uid));
        let mut spec = spec.clone();
        // A split whose records are being held is not idle.
        if let Some(watermark) = &mut spec.watermark
            && watermark.idle_timeout_ms > 0
        {
            watermark.idle_timeout_ms = watermark.idle_timeout_ms.saturating_add(millis(wait));
        }
        let operator = SourceOperator::new(spec, reader).with_python(python);
        let mut operator = Box::new(operator.with_replay(replay));
        operator.open(context).inspect_err(|_| operator.close())?;
        Ok(operator)
    }

    fn open_lookup(
        &self,
        spec: &v1::LookupJoin,
        context: &OpenContext,
    ) -> Result<Arc<dyn LookupTable>> {
        let read = spec.table.as_ref().map(|table| &table.read_schema);
        let schema = decode_schema(read.map_or(&[], Vec::as_slice))?;
        let keys = spec.table_keys.iter().map(|key| *key as usize).collect();
        let (access, runtime) = (self.job_access.clone(), self.runtime.clone());
        let own = LookupContext::new(context, schema, keys, access, runtime);
        self.connectors.open_lookup(spec, &own)
    }

    /// Creates an operator with its state, and prepends it to the chain. A native source is created later, when it is opened.
    fn make_link(&self, link: &Link<'_>, made: &mut Opened) -> Result<()> {
        let _job = weir_common::job_logs::span(&self.job).entered();
        let (spec, context, share) = (link.spec, &link.context, &link.share);
        let mut operator: Box<dyn Operator> = match &spec.kind {
            Some(Kind::Source(source)) if source.jar.is_some() => {
                let calls = self.function_host().open_in_source(source, context)?;
                Box::new(JarSource::new(source, calls, context)?)
            }
            Some(Kind::Source(_)) => return Ok(()),
            Some(Kind::Sink(sink)) if sink.jar.is_some() => Box::new(JarSink::new(sink)?),
            Some(Kind::Sink(sink)) => {
                let schema = decode_schema(&sink.schema)?;
                let (managers, runtime) = (self.job_managers.clone(), self.runtime.clone());
                let access = self.job_access.clone();
                let own = SinkContext {
                    buffer_bytes: self.connector_bytes,
                    ..SinkContext::new(context, schema, &self.graph, managers, access, runtime)
                };
                let writer = self.connectors.open_sink(sink, own)?;
                let restore = self.restore.as_ref();
                let status = restore.map(|from| from.manifest.commit_status());
                let operator = SinkOperator::new(sink.clone(), writer, &self.lease)?
                    .with_replay(self.graph.replay.as_deref(), &spec.uid);
                Box::new(operator.with_commit_status(status.unwrap_or_default()))
            }
            Some(Kind::LookupJoin(join)) => {
                let table = self.open_lookup(join, context)?;
                Box::new(LookupJoinOperator::new(join.clone(), table)?)
            }
            Some(kind) if !kind.python_functions().is_empty() => {
                self.function_host()
                    .open(kind, spec.every_change, context)?
            }
            _ => weir_operators::create(spec)?,
        };
        let old_schema = share.state_schema.as_deref();
        check_schema(&spec.name, old_schema, &state_schema(operator.as_mut()))?;
        let state = match &link.migration {
            Some(migration) if migration.moves_keys() => {
                self.move_state(spec, &context.info, migration)?
            }
            migration => {
                let mut state = self.open_state(spec, &context.info, share)?;
                if let Some(migration) = migration {
                    migration.run(state.as_mut())?;
                }
                state
            }
        };
        let chained = ChainedOperator::new(context.info.clone(), operator, state);
        made.operators.push_front(chained);
        Ok(())
    }

    fn open_link(&self, link: Link<'_>, made: &mut Opened) -> Result<()> {
        let _job = weir_common::job_logs::span(&self.job).entered();
        let (spec, context, share) = (link.spec, link.context, link.share);
        lifecycle::restore(&context)?;
        if lifecycle::awaits_audit(&context.info) && self.graph.has_hosted_vertices() {
            return Err(Error::Restore(format!(
                "the snapshot has failing rows that operator '{}' was holding, and a job with a \
                 connector from a jar cannot divide them among other subtasks; restore it at the \
                 parallelism of the snapshot, or at 1",
                spec.name
            )));
        }
        if let Some(Kind::Source(source)) = &spec.kind
            && source.jar.is_none()
        {
            let source = self.open_source(source, &context)?;
            made.source = Some((context.info, source));
            return Ok(());
        }
        let own = made
            .operators
            .iter_mut()
            .find(|it| *it.info.uid == spec.uid);
        let own = own
            .ok_or_else(|| Error::Internal(format!("failed to create operator '{}'", spec.name)))?;
        let result = own.open(context);
        // Some operators know their layout only now. A mismatch takes precedence, because it explains a failure to open.
        let old_schema = share.state_schema.as_deref();
        check_schema(&spec.name, old_schema, &own.state_schema()).and(result)
    }

    /// Collects the entries whose new keys belong to this subtask from all parts of the old state, one part at a time.
    fn move_state(
        &self,
        spec: &v1::Operator,
        info: &OperatorInfo,
        migration: &Migration,
    ) -> Result<Box<dyn KeyedBackend>> {
        let mut state = self.open_state(spec, info, &Share::default())?;
        let Some(from) = &self.restore else {
            return Ok(state);
        };
        let all = KeyGroupRange::of_subtask(0, info.max_parallelism, 1);
        for part in keyed_parts(&from.manifest, &info.uid, all) {
            let groups = part.key_groups.as_ref().and_then(range_from_proto);
            let options = StateOptions {
                folder: self.state_folder(info, "-old"),
                key_groups: groups.unwrap_or(all),
                memory: Arc::clone(&self.memory),
                copies: None,
            };
            let part = std::slice::from_ref(part);
            let mut old =
                PartedState::restore(options, part, &from.source, &self.targets.transfers)?;
            let keyed: &mut dyn KeyedState = state.as_mut();
            migration.copy(&mut old, keyed, info.max_parallelism)?;
        }
        Ok(state)
    }

    fn state_folder(&self, info: &OperatorInfo, suffix: &str) -> PathBuf {
        let operator = hash_key(info.uid.as_bytes());
        self.folder.join(format!(
            "{operator:016x}-{}-{}{suffix}",
            self.attempt, info.subtask
        ))
    }

    fn open_state(
        &self,
        spec: &v1::Operator,
        info: &OperatorInfo,
        share: &Share,
    ) -> Result<Box<dyn KeyedBackend>> {
        let key_groups = info.key_groups();
        if !is_stateful(spec) {
            return Ok(Box::new(NoState::new(&info.name, key_groups)));
        }
        let options = StateOptions {
            folder: self.state_folder(info, ""),
            key_groups,
            memory: Arc::clone(&self.memory),
            copies: self.copies.clone(),
        };
        let state = match &self.restore {
            Some(from) if !share.keyed.is_empty() => {
                PartedState::restore(options, &share.keyed, &from.source, &self.targets.transfers)?
            }
            _ => PartedState::open(options)?,
        };
        let (uid, targets) = (Arc::clone(&info.uid), Arc::clone(&self.targets));
        Ok(Box::new(RocksBackend::new(uid, state, targets)))
    }
}
