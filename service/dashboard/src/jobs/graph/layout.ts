import { Graph, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from "@dagrejs/dagre";
import type { Edge, Node } from "@xyflow/react";

const NODE = { width: 256, height: 150 };
const EDGE_LABEL = { width: 72, height: 20 };

/** What the layout depends on. Measurements are left out, so that polling moves nothing. */
export type Topology = { id: number; inputs: { from: number; label: string }[] }[];

/** `bends` lead the edge around other vertices. */
export type RoutedEdge = Edge<{ bends: Point[]; label: string; labelAt: Point }>;

export interface Layout {
  nodes: Node[];
  edges: RoutedEdge[];
  height: number;
}

export function layOut(topology: Topology): Layout {
  const graph = new Graph<GraphLabel, NodeLabel, EdgeLabel>({ multigraph: true });
  graph.setGraph({ rankdir: "LR", nodesep: 24, ranksep: 40 });
  const ids = new Set(topology.map(({ id }) => id));
  const links = topology.flatMap(({ id, inputs }) =>
    inputs
      .filter(({ from }) => ids.has(from))
      .map(({ from, label }, index) => ({ id: `${id}/${index}`, source: String(from), target: String(id), label })),
  );
  for (const id of ids) graph.setNode(String(id), { ...NODE });
  for (const { id, source, target } of links) graph.setEdge(source, target, { ...EDGE_LABEL, labelpos: "c" }, id);
  layout(graph);

  const nodes = topology.map(({ id }): Node => {
    const { x = 0, y = 0 } = graph.node(String(id));
    const position = { x: x - NODE.width / 2, y: y - NODE.height / 2 };
    return { id: String(id), type: "vertex", position, data: {}, ...NODE };
  });
  const edges = links.map(({ label, ...link }): RoutedEdge => {
    const { points = [], x = 0, y = 0 } = graph.edge(link.source, link.target, link.id);
    return { ...link, type: "routed", data: { bends: points.slice(1, -1), label, labelAt: { x, y } } };
  });
  return { nodes, edges, height: graph.graph().height ?? NODE.height };
}

/** An SVG path that passes through each point horizontally. */
export function curveThrough(points: Point[]): string {
  const segments = points.map(({ x, y }, index) => {
    const previous = points[index - 1];
    if (!previous) return `M ${x} ${y}`;
    const middle = (previous.x + x) / 2;
    return `C ${middle} ${previous.y} ${middle} ${y} ${x} ${y}`;
  });
  return segments.join(" ");
}
