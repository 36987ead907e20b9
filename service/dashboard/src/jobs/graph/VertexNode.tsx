import { Badge } from "@mantine/core";
import { Handle, Position, type NodeProps } from "@xyflow/react";
import { createContext, Fragment, use, type CSSProperties } from "react";
import { Link } from "react-router";
import { formatRate, plural } from "../../format";
import type { Finding } from "../../gen/weir/v1/api_pb";
import { vertexFlag } from "../findings";
import { Meter, shareColor, SHARES } from "../Meter";
import { vertexLabel, vertexPath, type Load, type Vertex } from "../model";
import classes from "./JobGraph.module.css";

export interface GraphContent {
  jobId: string;
  vertices: Vertex[];
  findings: Finding[];
  selected: number;
}

/** Measurements bypass React Flow, which would measure its nodes again after each poll. */
export const GraphContext = createContext<GraphContent>({ jobId: "", vertices: [], findings: [], selected: 0 });

export function VertexNode({ id }: NodeProps) {
  const { jobId, vertices, findings, selected } = use(GraphContext);
  const vertex = vertices.find(({ info }) => String(info.id) === id);
  if (!vertex) return null;
  const { info, load } = vertex;
  const flag = vertexFlag(findings, info.id);
  return (
    <>
      <Handle type="target" position={Position.Left} isConnectable={false} className={classes.handle} />
      <Link
        to={vertexPath(jobId, info.id)}
        replace
        preventScrollReset
        draggable={false}
        className={classes.vertex}
        style={tint(load)}
        aria-current={info.id === selected || undefined}
      >
        {flag && (
          <Badge component="span" color="orange.9" variant="filled" className={classes.flag}>
            {flag}
          </Badge>
        )}
        <span className={classes.name} title={vertexLabel(info.name)}>
          {vertexLabel(info.name)}
        </span>
        <span className={classes.shares}>
          {SHARES.map(({ key, label, color }) => (
            <Fragment key={key}>
              <span>{label}</span>
              <Meter value={load?.[key]} color={color} />
            </Fragment>
          ))}
        </span>
        <span className={classes.footer}>
          <span>{plural(info.parallelism, "subtask")}</span>
          {load && (
            <span>
              {info.inputs.length > 0 && `in ${formatRate(load.recordsIn)} · `}out {formatRate(load.recordsOut)}
            </span>
          )}
        </span>
      </Link>
      <Handle type="source" position={Position.Right} isConnectable={false} className={classes.handle} />
    </>
  );
}

/** The color of the largest share, as strong as that share is large. */
function tint(load: Load | undefined): CSSProperties | undefined {
  if (!load) return undefined;
  const { key, color } = SHARES.reduce((a, b) => (load[b.key] > load[a.key] ? b : a));
  return { "--tint": shareColor(color), "--share": Math.min(load[key], 1) } as CSSProperties;
}
