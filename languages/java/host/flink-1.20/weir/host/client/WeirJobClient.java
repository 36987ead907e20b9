package weir.host.client;

import java.util.concurrent.CompletableFuture;
import org.apache.flink.runtime.jobgraph.OperatorID;
import org.apache.flink.runtime.operators.coordination.CoordinationRequest;
import org.apache.flink.runtime.operators.coordination.CoordinationRequestGateway;
import org.apache.flink.runtime.operators.coordination.CoordinationResponse;
import weir.host.runtime.LocalJobs;

/** The client of a job on Weir. */
public final class WeirJobClient extends AbstractJobClient implements CoordinationRequestGateway {
  WeirJobClient(Session session, String id, LocalJobs.Loan loan) {
    super(session, id, loan);
  }

  @Override
  public CompletableFuture<CoordinationResponse> sendCoordinationRequest(
      OperatorID operator, CoordinationRequest request) {
    return coordinate(operator, request);
  }
}
