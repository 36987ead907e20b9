import { Anchor, Badge, Text } from "@mantine/core";
import { Link } from "react-router";
import { applicationPath } from "../paths";

interface DraftStatusProps {
  application: string;
  /** The version that the draft started from, and the application's latest. */
  version: number;
  latestVersion: number;
  modified: boolean;
  stored: boolean;
  onReset: () => void;
}

export function DraftStatus({ application, version, latestVersion, modified, stored, onReset }: DraftStatusProps) {
  const outdated = version < latestVersion;
  return (
    <>
      {application && (
        <>
          <Text size="sm" truncate maw={320}>
            <Anchor component={Link} to={applicationPath(application)} inherit fw={500}>
              {application}
            </Anchor>
            , version {version}
          </Text>
          {outdated && <Badge color="orange">Version {latestVersion} is newer</Badge>}
          {modified && !outdated && <Badge color="gray">Edited</Badge>}
          {(modified || outdated) && (
            <Anchor component="button" size="xs" onClick={onReset}>
              {outdated ? `Load version ${latestVersion}` : "Discard changes"}
            </Anchor>
          )}
        </>
      )}
      {!stored && <Badge color="red">The browser cannot save this draft</Badge>}
    </>
  );
}
