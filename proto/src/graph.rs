//! Accessors for fields that are in several places of a job graph.

use crate::v1::operator::Kind;
use crate::v1::{
    BatchPlan, ChangelogMode, Expr, OperatorProperties, PythonFunction, Source, WindowAggregate,
    WindowAssign,
};

impl BatchPlan {
    /// Whether it has the operators of the releases up to 0.3.0, which update their results.
    pub fn updates_results(self) -> bool {
        matches!(self, Self::Updating | Self::StreamingOver)
    }
}

/// One body for shared and mutable access.
macro_rules! python_functions {
    ($kind:expr, $iter:ident, $of_step:path) => {
        match $kind {
            Kind::PythonCalc(spec) => (spec.calls.$iter())
                .flat_map(|call| call.function.$iter())
                .collect(),
            Kind::PythonCorrelate(spec) => (spec.call.$iter())
                .flat_map(|call| call.function.$iter())
                .collect(),
            Kind::GroupAggregate(spec) => (spec.aggregates.$iter())
                .flat_map(|call| call.python.$iter())
                .collect(),
            Kind::Source(spec) => (spec.python_steps.$iter())
                .flat_map(|step| step.kind.$iter())
                .flat_map($of_step)
                .collect(),
            _ => Vec::new(),
        }
    };
}

impl crate::v1::JobGraph {
    /// The edges that carry the output of a vertex, and not its dead letters.
    pub fn row_edges(&self) -> impl Iterator<Item = &crate::v1::Edge> {
        self.edges.iter().filter(|edge| !edge.dead_letters)
    }

    /// Each with the name of its operator.
    pub fn sources(&self) -> impl Iterator<Item = (&str, &Source)> {
        let operators = self.vertices.iter().flat_map(|vertex| &vertex.chain);
        operators.filter_map(|operator| match &operator.kind {
            Some(Kind::Source(source)) => Some((operator.name.as_str(), source)),
            _ => None,
        })
    }

    pub fn sinks(&self) -> impl Iterator<Item = &crate::v1::Sink> {
        let operators = self.vertices.iter().flat_map(|vertex| &vertex.chain);
        operators.filter_map(|operator| match &operator.kind {
            Some(Kind::Sink(sink)) => Some(sink),
            _ => None,
        })
    }

    /// Whether an EXISTS with time bounds runs as an interval join.
    pub fn has_interval_subquery(&self) -> bool {
        let mut operators = self.vertices.iter().flat_map(|vertex| &vertex.chain);
        operators.any(|operator| match &operator.kind {
            Some(Kind::IntervalJoin(spec)) => spec.join.iter().any(|join| join.kind().is_filter()),
            _ => false,
        })
    }

    /// Whether it runs a Flink program, jars or Python functions.
    pub fn has_user_code(&self) -> bool {
        let operators = self.vertices.iter().flat_map(|vertex| &vertex.chain);
        let mut kinds = operators.flat_map(|operator| &operator.kind);
        self.hosted.is_some()
            || self.java.is_some()
            || self.python.is_some()
            || kinds.any(|kind| !kind.python_functions().is_empty())
    }

    /// Whether the job ends without being stopped.
    pub fn finishes(&self) -> bool {
        self.bounded || self.ends_at_limit()
    }

    /// Whether a LIMIT lets the job finish before its sources end. Without a final checkpoint, that would lose the dead letters
    /// that are on their way.
    pub fn ends_at_limit(&self) -> bool {
        let mut operators = self.vertices.iter().flat_map(|vertex| &vertex.chain);
        let checkpoint = self.checkpoint.as_ref();
        operators
            .any(|operator| matches!(&operator.kind, Some(Kind::Rank(rank)) if rank.ends_output))
            && (checkpoint.is_some_and(|config| !config.directory.is_empty())
                || self.edges.iter().all(|edge| !edge.dead_letters))
    }
}

impl Kind {
    /// The table that a source scans or a lookup join queries, and then its history.
    pub fn read_tables(&self) -> impl Iterator<Item = &Source> {
        let table = match self {
            Self::Source(source) => Some(source),
            Self::LookupJoin(join) => join.table.as_ref(),
            _ => None,
        };
        std::iter::successors(table, |table| table.history.as_deref())
    }

    /// The filter and the projection of a source or a Calc, or the condition of an UNNEST.
    pub fn row_expressions(&self) -> impl Iterator<Item = &Expr> {
        let (filter, projection) = match self {
            Self::Source(source) => (source.filter.as_ref(), &source.projection[..]),
            Self::Calc(calc) => (calc.filter.as_ref(), &calc.projection[..]),
            Self::Unnest(unnest) => (unnest.condition.as_ref(), &[][..]),
            _ => (None, &[][..]),
        };
        filter
            .into_iter()
            .chain(projection.iter().flat_map(|column| &column.expr))
    }

    /// Whether the result depends on when the rows arrive.
    pub fn uses_processing_time(&self) -> bool {
        match self {
            Self::WindowAssign(WindowAssign { window, .. })
            | Self::WindowAggregate(WindowAggregate { window, .. }) => {
                window.is_some_and(|window| window.processing_time)
            }
            Self::OverAggregate(spec) => spec.processing_time,
            Self::IntervalJoin(spec) => spec.processing_time,
            Self::TemporalJoin(spec) => spec.processing_time,
            Self::MatchRecognize(spec) => spec.processing_time,
            Self::Deduplicate(spec) => spec.time_column.is_none(),
            _ => false,
        }
    }

    /// Whether it is a processing-time temporal join, whose input 1 is loaded before any row is joined.
    pub fn loads_table(&self) -> bool {
        matches!(self, Self::TemporalJoin(spec) if spec.processing_time)
    }

    /// Whether it keeps rows until its input ends, instead of updating them.
    pub fn holds_output(&self) -> bool {
        match self {
            Self::GroupAggregate(spec) => spec.holds_output,
            Self::Join(spec) => spec.holds_output,
            Self::Rank(spec) => spec.holds_output,
            Self::Deduplicate(spec) => spec.holds_output,
            _ => false,
        }
    }

    /// The function of each Python call that the operator makes.
    pub fn python_functions(&self) -> Vec<&PythonFunction> {
        python_functions!(self, iter, Kind::python_functions)
    }

    /// See [`Self::python_functions`].
    pub fn python_functions_mut(&mut self) -> Vec<&mut PythonFunction> {
        python_functions!(self, iter_mut, Kind::python_functions_mut)
    }
}

impl crate::v1::JoinKind {
    /// Whether the result has only the left columns.
    pub fn is_filter(self) -> bool {
        matches!(self, Self::Semi | Self::Anti)
    }
}

impl ChangelogMode {
    pub fn of(is_updating: bool) -> Self {
        if is_updating {
            Self::Updating
        } else {
            Self::InsertOnly
        }
    }
}

impl OperatorProperties {
    /// Whether the rows include updates or deletions.
    pub fn is_updating(&self) -> bool {
        self.changelog_mode() != ChangelogMode::InsertOnly
    }
}

impl PythonFunction {
    /// Whether a JVM runs it.
    pub fn is_java(&self) -> bool {
        matches!(self.code, Some(crate::v1::python_function::Code::Java(_)))
    }
}

impl Source {
    /// Changes with the code that computes the event time. Empty without Python steps.
    pub fn python_fingerprint(&self) -> String {
        let steps = self.python_steps.iter().flat_map(|step| &step.kind);
        let functions = steps.flat_map(Kind::python_functions);
        functions
            .map(|function| function.fingerprint.as_str())
            .collect()
    }

    /// The schema of the rows that `projection` reads.
    pub fn projection_input(&self) -> &[u8] {
        let last = self.python_steps.last();
        last.map_or(&self.read_schema, |step| &step.output_schema)
    }
}
