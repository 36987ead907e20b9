import type { KeyboardEvent, ReactNode } from "react";
import { Group, Panel, Separator } from "react-resizable-panels";
import classes from "./Workspace.module.css";

interface LayoutProps {
  catalog: ReactNode;
  toolbar: ReactNode;
  editor: ReactNode;
  output: ReactNode;
  /** The output's controls need more rows, so it starts with more room. */
  narrow: boolean;
  onRun: () => void;
}

/** The editor's resizable panes, in all of which Ctrl+Enter runs the SQL. */
export function Layout({ catalog, toolbar, editor, output, narrow, onRun }: LayoutProps) {
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey) || event.repeat) return;
    event.preventDefault();
    onRun();
  };
  return (
    <div className={classes.page} onKeyDown={onKeyDown}>
      <Group>
        {catalog && (
          <>
            <Panel id="catalog" defaultSize={280} minSize={180} maxSize="50%">
              {catalog}
            </Panel>
            <Separator className={classes.separator} aria-label="Resize the catalog" />
          </>
        )}
        <Panel id="main">
          <div className={classes.column}>
            {toolbar}
            <Group orientation="vertical" className={classes.panes}>
              <Panel id="editor" defaultSize={narrow ? "35%" : "52%"} minSize={80}>
                {editor}
              </Panel>
              <Separator className={classes.separator} aria-label="Resize the editor" />
              <Panel id="output" minSize={120}>
                {output}
              </Panel>
            </Group>
          </div>
        </Panel>
      </Group>
    </div>
  );
}
